// Package conncore decides what a gateway does with one split connection.
//
// A [Conn] has no goroutine, clock, lock or I/O. Its driver passes in an event and calls [Conn.Step], which
// returns the actions and one deadline. Package engine/split drives it on real connections.
//
//	host: bytes, FIN, reset, ACKs --.            .--> to the host: bytes, pings, FIN, reset
//	stream: bytes, outcome, ACKs ---+--> Conn ---+--> to the stream: bytes with their delay, FIN, reset
//	Link: last heard; the time -----'            '--> the next deadline
//
// A gateway tells its host only what it has evidence for. It does not close in the other host's name, and it
// answers or sends a ping only while the peer has been heard recently enough (pinger.go). A gateway that stops
// closes only the connections that are known not to carry TLS, and resets the others (opening.go).
//
// # States
//
// The connection as a whole is in one phase. A reset must not overtake the bytes before it, because the
// gateways have acknowledged those to their sender. The three phases in the middle wait for those bytes.
//
//	            the stream is reset                   the host has all bytes,
//	relaying --+--------------------> resetting --.   or takes no more
//	           | Stop                             |
//	           +--------------------> stopping ---+--------------------------> aborted
//	           | the keepalive ends               |                               ^
//	           +--------------------> expired ----'                               |
//	           '------------------------------------------------------------------'
//	             Reset, Close, or the host is dead
//
// The input is the direction from the host. The gateway sees a FIN or a reset arrive before it has read
// the bytes ahead of it.
//
//	             SawFIN, SawReset                          CloseWrite, Reset
//	inputOpen ----------------------> finSeen, resetSeen ---------------------> inputEnded
//
// The output is the direction to the host. While it is open, its bytes go through a cycle of their own.
//
//	               Read returns io.EOF                                    Read           next Read
//	outputOpen --+---------------------> outputEnded       acknowledged ------> writing -----------> written
//	             '---------------------> outputBroken           ^                                       |
//	               the host has gone                            '----------- HostReported --------------'
//
// What an event does is in conn.go and ending.go. The deadlines, including those for a reset, are in step.go.
// The packages beside this one make the other decisions: stream for delivery and credit, hold for the windows,
// keepalive for MQTT's pings, beat for those of other protocols, and retained for the order of different clients'
// retained messages.
//
// # A client's successive connections
//
// A [ClientTable] keeps a client's new connection from overtaking its previous one. Otherwise a broker would take
// the session over, drop the messages that were still to come, and publish a will that a DISCONNECT had cancelled.
//
//  1. At the client's end, the new connection's first bytes wait until the old one has written all of
//     its bytes to its stream. From then on, package stream keeps the two in order.
//  2. At the server's end, they wait until the server has finished with the old connection.
//
// An MQTT client is known by its identifier. Other connections, including those whose TLS hides it,
// follow the last one that the same address has closed. A site may decrypt only some of a device's connections, so an
// identifier without a predecessor also follows the last closed connection of its address that may have hidden it.
//
// Each connection has a place in the table, to which it reports its status. A report wakes the connections that wait
// for it (place.go).
//
// # Trust in servers
//
// A [ServerTable] records what the clients' gateway knows about the servers behind one peer.
//
// A client's SYN normally waits until the peer has connected to the server, which is called asking. A refused or
// unanswered attempt then looks the same as without sheaf, so the device can try its next address or a backup broker.
// That wait costs a round trip and two packets. While the link works, a server that accepted its last connection is
// therefore trusted to accept the next, and its clients need not wait.
//
//	          accepts              is expected to accept
//	unknown -----------> trusted <-----------------------> expected
//	   ^                    |             accepts              |
//	   '--------------------+----------------------------------'
//	            fails a connection, or drops one
//
// # Restarts
//
// [Link.Save] and [Link.Restore] take a session and its connections to the gateway's next process (save.go and
// restore.go). The peer sees only a new epoch. The length of the pause is not known here, so it counts against no
// host, and each keepalive that the gateway sends in the other host's place is due at once.
//
// # Limitations
//
//   - The TCP handshakes with the hosts belong to the driver.
//   - No TCP stack announces a retransmission or a partial acknowledgement. While a host has a backlog, a Conn
//     therefore asks for its state at intervals.
//   - A host that stops reading keeps its connection for as long as it answers TCP's probes, unless an MQTT keepalive
//     expires. If it dies meanwhile, TCP takes up to half an hour to notice.
//   - If a NAT has forgotten the tunnel, a ping that must cross from the listener waits for the initiator's next packet, and
//     its host may time out. Such a ping follows a message: it is one of NATS or WebSocket, or an early PINGREQ in WebSocket.
//     The listener's own messages do not make its hosts notice a dead link sooner, because it looks the same.
//   - A client's TCP keepalives make the gateway probe the link only until the client seems to ping. In TLS that the
//     site does not terminate, one short write after a silence is taken for a ping. Any client on an MQTT port counts as pinging.
//   - No keepalive or answer can be inserted into a half-delivered message. A link that stalls there for longer than
//     the keepalive interval therefore ends the connection.
//   - After a sender's normal close, the reader may pause for more than two minutes only if it sends nothing.
//   - If a broker closes a connection while an outage holds up the device's DISCONNECT, the device can get a reset
//     instead of that close. Treat the device's unconfirmed messages as lost.
package conncore
