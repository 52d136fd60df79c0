// Package stack runs gVisor's TCP/IP stack on batches of IP packets.
//
// Packets enter by [Stack.Input] and leave by [Stack.Read]. Input never waits for Read, but can wait
// briefly to keep retained MQTT messages in order (handover.go). [Stack.Listen] accepts connections
// to any address, and [Stack.Dial] connects from any address. Both produce a relay.Stream, so no
// gVisor type leaves this package.
//
// TCP sends a transfer in super-segments. Read splits them, and [Stack.ReadWhole] can leave them whole. Input takes a
// super-segment with valid checksums as one large segment.
//
// gVisor has no memory limit across connections. Each connection therefore has an account, which
// charges its buffers to a shared budget and resizes them to fit.
package stack
