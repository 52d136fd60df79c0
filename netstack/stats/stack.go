// Package stats defines the counters of package netstack and its subpackages. It has no network code, so that a program
// can read a gateway's status without linking the TCP/IP stack.
package stats

// Stack holds the counters of the userspace TCP/IP stack.
type Stack struct {
	// Stray counts incoming packets that were not for the stack, and ICMP errors that overflowed its queue.
	Stray uint64 `json:"stray"`
	// Dropped counts segments and datagrams that exceeded their flow's share of memory, resets and ICMP messages
	// that did not fit into the output queue, and packets that were unsent at Close.
	Dropped  uint64 `json:"dropped"`
	Forward  End    `json:"forward"`   // Forward counts the connections of Forwarders.
	Terminal End    `json:"terminate"` // Terminal counts the connections of Terminators.
	Memory   Memory `json:"memory"`
	// ForwardFault says why Forwarders cannot listen although their servers have answered, or is empty.
	ForwardFault string `json:"forward_fault,omitempty"`
}

// Memory describes the memory of a stack's connections, in bytes.
type Memory struct {
	Limit int64 `json:"limit"`
	Held  int64 `json:"held"`  // Held includes the minimum that is reserved for each connection.
	Share int64 `json:"share"` // Share is how much one direction of a connection may buffer now.
}

// End counts TCP connections and UDP sessions.
type End struct {
	Active  int64  `json:"active"`  // Active is the number of open TCP connections.
	Opened  uint64 `json:"opened"`  // Opened counts those that were connected on both sides.
	Refused uint64 `json:"refused"` // Refused counts refusals by the server or by one of the stack's limits.
	Failed  uint64 `json:"failed"`  // Failed counts timeouts, missing routes and failed handshakes.
	// Evicted counts the UDP sessions that were ended early to make room.
	Evicted uint64 `json:"evicted,omitempty"`
}

// TLSServer holds the counters of a TLS server.
type TLSServer struct {
	Active  int64  `json:"active"`  // Active is the number of open connections.
	Opened  uint64 `json:"opened"`  // Opened counts completed handshakes.
	Resumed uint64 `json:"resumed"` // Resumed counts those that resumed a session.
	Failed  uint64 `json:"failed"`  // Failed counts failed handshakes.
}
