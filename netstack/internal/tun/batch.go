//go:build linux && !slim

package tun

// tunBatch limits the packets in one Read and in one super-segment.
const tunBatch = 128
