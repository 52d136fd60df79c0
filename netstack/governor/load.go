//go:build linux

package governor

import "time"

const (
	// sampleEvery is the least time between samples, of which each is a system call.
	sampleEvery = 10 * time.Millisecond
	// pause is after how long without a packet the process is idle.
	pause = 250 * time.Millisecond
	// steady is how many samples without a pause make a load: a change of state stops the
	// world, and is not to come with each lone message.
	steady = 6
	// share is the part of a core that a light load takes at most: a third.
	share = 3
	// burst is how far a light load may be ahead of its share. A message to 1,000 subscribers
	// is within it; a file transfer has all cores after some 20 ms.
	burst = 10 * time.Millisecond
	// maxAhead bounds what is remembered of a heavy load: it is forgotten in 1.5 s of none.
	maxAhead = 500 * time.Millisecond
)

// A load is a leaky bucket of processor time.
type load struct {
	at, used time.Duration // of the last sample
	ahead    time.Duration // of its share
	samples  int           // since the last pause, up to steady
	heavy    bool          // ahead has been more than a burst, and not 0 since
}

// sample takes the processor time used until now, and reports whether the load is light.
func (l *load) sample(now, used time.Duration) bool {
	if now-l.at >= pause {
		l.samples = 0
	}
	l.samples = min(l.samples+1, steady)
	l.ahead = min(max(l.ahead+used-l.used-(now-l.at)/share, 0), maxAhead)
	l.heavy = l.ahead > burst || l.heavy && l.ahead > 0
	l.at, l.used = now, used
	return l.samples == steady && !l.heavy
}
