// Package split ends the hosts' TCP connections in the gateway, so that only their bytes cross the link.
//
//		host --TCP-- stack -- conn -- stream ~~ lane ~~ stream -- conn -- stack --TCP-- server
//
//	 1. [Proxy.Divert] takes a client's SYN out of the outbound path, and the proxy's stack answers it.
//	 2. The connection is spliced to a conn, which opens a stream to the server's [Peer].
//	 3. The peer's proxy connects to the server from the client's own address and port.
//
// The stack exchanges packets with the gateway's local ports, so a host can be behind any of them.
// The slim build has no stack, and uses the host's sockets instead (sockets.go).
//
// This package has the locks, goroutines and timers. The decisions are made without them, in the
// packages below sheaf/internal/split: stream for delivery and credit, hold for the windows, and
// keepalive for MQTT's pings.
package split
