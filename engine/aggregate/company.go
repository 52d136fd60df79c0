package aggregate

import (
	"slices"
	"time"
)

// A company predicts how soon another message will follow one, in any flow of the lane.
// Devices send by their clocks and brokers by their lists, so what followed a flow's last
// message of a kind mostly follows its next one too, after the same gap. Gaps are seen
// whether or not anything waited, so a flow that has stopped waiting notices new company.
type company struct {
	last   *habit        // of the newest message, whose gap is still open; nil before the first
	lastAt time.Duration // when that came
	mean   time.Duration // of the last gaps, a moving average
}

// A habit is the gap that followed a flow's last message of a kind.
type habit struct {
	kind   uint16 // a hash: two that are taken for one cost a frame or a window
	known  bool
	micros uint32 // the gap, up to an hour
}

// habits are those of a flow's messages. The Merger keeps them with the flow.
type habits [3]habit

const (
	// meanOf is about how many gaps company.mean is of.
	meanOf = 8
	// longGap is for how many waits a gap counts in it at most, so that a pause is soon forgotten.
	longGap = 4
)

// expect notes a message of a kind in a flow, which would wait for some time, and returns
// how soon the next one is expected. For a new kind that is not learned but guessed: by the
// flow's last message, or else by the mean. h are the flow's habits, the newest first: one
// more takes the place of the oldest. They are borrowed until the next call.
func (c *company) expect(now, wait time.Duration, h []habit, kind uint16) (gap time.Duration, learned bool) {
	if c.last != nil {
		last := min(now-c.lastAt, time.Hour)
		c.last.micros, c.last.known = uint32(last.Microseconds()), true
		c.mean += (min(last, longGap*wait) - c.mean) / meanOf
	}
	like, at := h[0], len(h)-1
	if i := slices.IndexFunc(h, func(h habit) bool { return h.known && h.kind == kind }); i >= 0 {
		like, at, learned = h[i], i, true
	}
	copy(h[1:], h[:at])
	h[0] = habit{kind: kind}
	c.last, c.lastAt = &h[0], now
	if like.known {
		return time.Duration(like.micros) * time.Microsecond, learned
	}
	return c.mean, false
}
