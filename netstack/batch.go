//go:build linux && !slim

package netstack

// tunBatch is the packets of a Read, and of a super-segment that Write makes.
const tunBatch = 128
