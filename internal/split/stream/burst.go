package stream

import "time"

const (
	// maxBrief is the longest burst that can end early. Whoever configures a longer one prefers bytes to delay.
	maxBrief = 5 * time.Millisecond
	// quietTime is how long a burst of several writes must pause before it counts as over. The copies of
	// a fan-out change their order, so the one that was last before may be only nearly last.
	quietTime = time.Millisecond
)

// A burstPredictor ends the wait for a burst when no further write is expected. Devices send on timers
// and brokers go through their subscribers in order, so a stream whose write was the last of its
// burst will probably be last again. The zero value is ready to use.
type burstPredictor struct {
	newest   *Stream // newest made the latest write.
	isFirst  bool    // isFirst is set if that was the stream's first.
	newestAt time.Duration
	pending  bool // pending is set while such a write waits for its frame.
	ending   bool // ending is set once that frame is due at endAt.
	endAt    time.Duration
}

// wrote records a write of size bytes that may wait for at most a burst. A stream's first write predicts
// nothing, because a client awaits the answer to it. The rest of a short connection thus stays together.
func (p *burstPredictor) wrote(now, burst time.Duration, s *Stream, size int) {
	if p.newest != nil {
		p.newest.wasLast = !p.isFirst && now-p.newestAt >= burst
	}
	p.newest, p.newestAt, p.isFirst = s, now, s.out.written == int64(size)
	p.ending = p.ending || s.wasLast
	p.endAt = now
	if p.pending {
		p.endAt += quietTime
	}
	p.pending = true
}

// deadline returns when the burst is over, or Never if that is not known.
func (p *burstPredictor) deadline() time.Duration {
	if !p.ending {
		return Never
	}
	return p.endAt
}

// clear records that the earlier writes have left.
func (p *burstPredictor) clear() { p.pending, p.ending = false, false }
