//go:build race

package nettest

// Race reports whether the race detector is on, which adds allocations.
const Race = true
