package observe

import (
	"sync"
	"time"

	"sheaf/engine/status"
)

// TCP finds the link's rate by losing packets, most of them when it starts. A link therefore counts as
// overloaded only if minIntervals in a row each have minDrops, and lose one byte for every dropRatio sent.
const (
	minIntervals = 3
	minDrops     = 10
	dropRatio    = 5
)

// A QueueReading holds the counters of a peer's send queues.
type QueueReading struct {
	Up                               bool // Up is true if the lanes work.
	Dropped, DroppedBytes, SentBytes uint64
}

// Drops counts the packets that an overloaded link has lost. It leaves out those of an outage.
type Drops struct {
	mu      sync.Mutex
	last    QueueReading
	streak  int // streak counts the latest intervals with heavy loss.
	packets uint64
	at      time.Duration
}

// Sample examines the interval since the last call, which should be a few seconds.
func (d *Drops) Sample(now time.Duration, r QueueReading) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if now-d.at >= status.Recent || !r.Up { // The queues overflow before an outage is noticed.
		d.packets = 0
	}
	n := r.Dropped - d.last.Dropped
	heavy := n >= minDrops && dropRatio*(r.DroppedBytes-d.last.DroppedBytes) >= r.SentBytes-d.last.SentBytes
	d.streak++
	if !heavy || !r.Up || !d.last.Up {
		d.streak = 0
	}
	if d.streak >= minIntervals {
		d.packets += n
		d.at = now
	}
	d.last = r
}

// Recent returns the packets of an overload that has lasted into the last [status.Recent].
func (d *Drops) Recent() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.packets
}
