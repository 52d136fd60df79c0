//go:build linux

package governor

import "time"

const (
	// sampleEvery is the minimum interval between samples, each of which costs a system call.
	sampleEvery = 10 * time.Millisecond
	// idleAfter is how long the process must go without a packet to count as idle.
	idleAfter = 250 * time.Millisecond
	// steady is how many samples without an idle gap are needed before the load can count as light. Changing state
	// stops the world, so a lone message must not trigger it.
	steady = 6
	// A light load uses at most 1/share of a core.
	share = 3
	// burst is how much CPU time a light load may use beyond its share. It covers a message to 1,000 subscribers,
	// while a file transfer gets all cores after about 20 ms.
	burst = 10 * time.Millisecond
	// maxAhead caps the recorded excess CPU time, so that a heavy load is forgotten after 1.5 s of idleness.
	maxAhead = 500 * time.Millisecond
)

// A load is a leaky bucket of CPU time.
type load struct {
	at, used time.Duration // the elapsed time and the CPU time at the last sample
	ahead    time.Duration // the bucket's level: CPU time used beyond the share
	samples  int           // samples since the last idle gap, at most steady
	heavy    bool          // set when ahead exceeds burst, and cleared when it returns to 0
}

// sample records the total CPU time used up to now, and reports whether the load is light.
func (l *load) sample(now, used time.Duration) bool {
	if now-l.at >= idleAfter {
		l.samples = 0
	}
	l.samples = min(l.samples+1, steady)
	l.ahead = min(max(l.ahead+used-l.used-(now-l.at)/share, 0), maxAhead)
	l.heavy = l.ahead > burst || (l.heavy && l.ahead > 0)
	l.at = now
	l.used = used
	return l.samples == steady && !l.heavy
}
