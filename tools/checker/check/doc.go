// Package check finds out whether messages that go through a broker arrive: each at every
// subscriber, once, in order and as it was sent.
//
// This package is kept public for compatibility. Package sheaf lists those meant for other programs.
//
//	publishers --> broker --> subscribers        a [Run], over one [Way]
//	     |                         |
//	     +------- [History] -------+             hashes and times of all that was sent and came
//	                  |
//	              [Report]                       lost, duplicated, corrupted, disordered; latency
//	                  |
//	           [Report.Faults]                   what of that the protocol's [Guarantee] forbids
//
// Every body has its publisher's name and a sequence number, so no two are the same, and is
// known by its hash: one that nobody sent is corrupted. Two runs at the same time, one through
// a tunnel and one over plain forwarding, meet the same mishaps; [Report.Beyond] says
// what only the tunnel did.
//
// The clients are each protocol's usual library. They ask for no keepalive and wait for
// acknowledgements without limit, so only TCP or the broker ends a connection. Then that is
// noted, and the client connects anew and resumes its session. A publisher has one message
// in flight and never repeats one: without an acknowledgement it is in doubt, and may arrive or not.
//
// # Limits
//
// A history is in memory, 16 bytes a delivery. All times are of one machine's clock. Order is
// that of each publisher's messages, not among publishers. MQTT is 3.1.1.
package check
