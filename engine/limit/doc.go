// Package limit bounds what one peer can cost a gateway. A [Meter] limits the
// peer's packets, bytes and CPU time per second. A [Budget] limits the memory
// that its frames occupy, and a [ProcessBudget] limits that of the whole process.
// An [ICMPLimiter] limits the rate of the ICMP errors that the gateway sends.
// An [Outgoing] holds the flows whose replies may pass a peer's reach.
//
// The package has no clock. Callers pass the time since the gateway started.
package limit
