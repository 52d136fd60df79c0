// Package stack runs gVisor's TCP/IP stack on batches of IP packets.
//
// Packets enter by [Stack.Input] and leave by [Stack.Read]. Input never waits for Read, but can wait
// briefly to keep retained MQTT messages in order (handover.go). [Stack.Listen] accepts connections
// to any address, and [Stack.Dial] connects from any address. Both produce a relay.Stream, so no
// gVisor type leaves this package.
//
// gVisor has no memory limit across connections. Each connection therefore has an account, which
// charges its buffers to a shared budget and resizes them to fit.
package stack
