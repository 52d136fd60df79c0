package engine

import (
	"time"

	"sheaf/engine/aggregate"
)

// laneTotals are the counters of epochs together. The messages of each event are among
// them: [aggregate.Stats] bounds how many events there are, over all epochs too.
type laneTotals struct {
	sent    aggregate.Stats
	got     Received
	carried carried
}

func (t *laneTotals) add(sent *aggregate.Stats, got Received, c carried) {
	t.carried.add(c)
	t.sent.Accumulate(sent)
	t.got.Packets += got.Packets
	t.got.Bytes += got.Bytes
	t.got.Frames += got.Frames
	t.got.BytesFrames += got.BytesFrames
}

// Received count what a lane rebuilt.
type Received struct {
	Packets     uint64
	Bytes       uint64 // of the packets
	Frames      uint64
	BytesFrames uint64 // of the frames, without what the carrier adds
}

// patience is how long a Status gives all lanes together to count. Frames of real traffic
// take some microseconds to some milliseconds; a peer may send others.
const patience = 100 * time.Millisecond

// snapshot returns a copy of the counters of all epochs. Where the one that runs is still in
// the middle of a frame when late is closed, its part is as it was last counted.
func (l *laneRunner) snapshot(late <-chan struct{}) (aggregate.Stats, Received, carried) {
	var all laneTotals
	l.mu.Lock()
	e := l.now
	all.add(&l.totals.sent, l.totals.got, l.totals.carried)
	l.mu.Unlock()
	if e != nil {
		e.recount(late)
		if t := e.counted.Load(); t != nil {
			all.add(&t.sent, t.got, t.carried)
		}
	}
	return all.sent, all.got, all.carried
}

// recount has counted brought up to date, now or behind the frame at hand, and waits for
// that until late is closed.
func (e *epoch) recount(late <-chan struct{}) {
	count := func() {
		defer e.mu.Unlock()
		var t laneTotals
		t.add(e.lane.Merger.Stats(), e.got, e.allCarried())
		e.counted.Store(&t)
	}
	if e.mu.TryLock() {
		count()
		return
	}
	select {
	case <-late:
	case <-e.counting.DoChan("", func() (any, error) {
		e.mu.Lock()
		count()
		return nil, nil
	}):
	}
}
