// Package check verifies that messages sent through a broker reach every
// subscriber exactly once, in order and unchanged.
//
//	publishers --> broker --> subscribers        a [Run], over one [Way]
//	     |                         |
//	     +------- [History] -------+             hashes and times of all messages
//	                  |
//	              [Report]                       lost, duplicated, corrupted, reordered; latency
//	                  |
//	           [Report.Faults]                   violations of the protocol's [Guarantee]
//
// Each body contains its publisher's name and a sequence number, so its hash
// identifies it. A delivery with an unknown hash counts as corrupted. Two
// simultaneous runs, one with the tunnel and one without, see the same network
// failures. [Report.Beyond] compares them to find the faults that the tunnel
// caused.
//
// The clients use each protocol's usual library. They disable keepalives and
// acknowledgement timeouts, so only TCP or the broker ends a connection. The
// client then records the failure, reconnects and resumes its session. A
// publisher has one message in flight and never resends it. An unacknowledged
// message is "in doubt": it may or may not arrive.
//
// # Limits
//
// The history is kept in memory and takes 16 bytes per delivery. All times come
// from one machine's clock. Order is checked per publisher. The MQTT version is
// 3.1.1.
package check
