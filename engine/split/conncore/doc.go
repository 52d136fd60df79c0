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
// What an event does is in conn.go, and the deadlines, including those for a reset, are in step.go.
// The packages beside this one make the other decisions: stream for delivery and credit, hold for the windows,
// keepalive for MQTT's pings, beat for those of other protocols, connorder for a client's successive connections,
// retained for the order of different clients' retained messages, and servers for trust.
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
//   - No keepalive or answer can be inserted into a half-delivered message. A link that stalls there for longer than
//     the keepalive interval therefore ends the connection.
//   - After a sender's normal close, the reader may pause for more than two minutes only if it sends nothing.
//   - If a broker closes a connection while an outage holds up the device's DISCONNECT, the device can get a reset
//     instead of that close. Treat the device's unconfirmed messages as lost.
package conncore
