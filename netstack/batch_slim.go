//go:build linux && slim

package netstack

// tunBatch is the packets of a Read, and of a super-segment that Write makes. The reader has
// 64 kB for each, which the garbage collector takes for as much that is alive.
const tunBatch = 16
