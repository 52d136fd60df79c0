// Package split ends the hosts' TCP connections in the gateway, so that only their bytes cross the link.
//
//		host --TCP-- stack -- conn -- stream ~~ lane ~~ stream -- conn -- stack --TCP-- server
//
//	 1. [Proxy.Divert] takes a client's SYN out of the outbound path, and gives it to the proxy's stack.
//	 2. A conn opens a stream to the server's [Peer] (admission.go). The SYN is answered with the outcome
//	    of that, or at once if the server is trusted to accept.
//	 3. The peer's proxy connects to the server from the client's own address and port (server.go), when
//	    that connection has a dial slot (dials.go).
//	 4. Each end splices its host's connection to its conn, which runs the connection core (conn.go).
//
// The stack exchanges packets with the gateway's local ports, so a host can be behind any of them.
// The slim build has no stack, and lets the kernel end the connections instead (kernel.go).
// A firewall rule may also redirect clients to a socket (sockets.go).
//
// This package has the locks, goroutines and timers. The decisions are made without them, in
// sheaf/internal/core/split/conncore and the packages beside it.
package split
