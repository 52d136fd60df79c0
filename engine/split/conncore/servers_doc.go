// Package servers records what the clients' gateway knows about the servers behind one peer.
//
// A client's SYN normally waits until the peer has connected to the server, which is called asking. A server
// that accepted its last connection is trusted to accept the next, so its clients need not wait.
//
//	          accepts              is expected to accept
//	unknown -----------> trusted <-----------------------> expected
//	   ^                    |             accepts              |
//	   '--------------------+----------------------------------'
//	            fails a connection, or drops one
//
// The package has no goroutine, clock or I/O.
//
// A device's connection normally completes only when the server has accepted it. A refused or unanswered attempt looks
// the same as without sheaf, so the device can try its next address or a backup broker. That wait costs a round trip
// and two packets. While the link works and the server has been accepting connections, the site therefore accepts a
// connection at once, without waiting for the server.

package conncore
