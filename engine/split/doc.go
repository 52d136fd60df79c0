// Package split carries the hosts' TCP connections as streams, so that only their bytes cross the link.
//
//		host --TCP-- hosttcp -- conn -- stream ~~ lane ~~ stream -- conn -- hosttcp --TCP-- server
//
//	 1. [Proxy.Divert] takes a client's SYN out of the outbound path, for package hosttcp, which ends the
//	    connection and passes its request to [Proxy.Serve].
//	 2. A conn opens a stream to the server's [Peer] (admission.go). The SYN is answered with the outcome
//	    of that, or at once if the server is trusted to accept.
//	 3. The peer's proxy connects to the server from the client's own address and port (server.go), when
//	    that connection has a dial slot (dials.go).
//	 4. Each end splices its host's connection to its conn, which runs the connection core (conn.go).
//
// A connection to an adopted server uses only the stream. The site opens it as a [Leg], and the hub passes it to its
// [Interceptor] as a [Request]. A client that a firewall rule has redirected is served in sockets.go.
// At a restart, save.go leaves the connections to the gateway's next process, where restore.go continues them.
//
// This package has the locks, goroutines and timers. Two subfolders end the hosts' connections:
//
//	hosttcp    ends a TCP connection in the gateway, for split mode and for adoption
//	reflector  lets the host's kernel do that in the slim build, which has no TCP/IP stack
//
// The other subfolders make the decisions:
//
//	conncore   decides what a gateway does with one connection
//	stream     carries a connection's bytes over a lane, in order and within its credit
//	hold       decides how long the bytes may wait for a frame
//	oneway     finds the messages that nothing answers
//	keepalive  keeps MQTT's pings off the link
//	beat       does the same for the keepalives of AMQP, STOMP, NATS and WebSocket
//	retained   keeps different clients' retained messages on one topic in order
//	conntrack  tracks the connections in packet mode, so that they can be reset and move to split mode
//	estimate   says what the traffic would cost without sheaf
package split
