package stream

import "time"

const (
	// maxBrief is the longest burst setting for which a wait can end early.
	// A longer setting shows that the user values saved bytes over a low delay.
	maxBrief = 5 * time.Millisecond
	// quietTime is how long a burst of several writes must pause before it counts as over.
	// The order of a fan-out's copies varies, so a few more may follow the stream that was last in the previous burst.
	quietTime = time.Millisecond
	// minMatches is for how many bursts in a row the replyCounter must have been right before its prediction is used.
	minMatches = 8
)

// A burstPredictor ends the wait for a burst when no further write is expected. Devices send on timers
// and brokers go through their subscribers in order, so a stream whose write was the last of its
// burst will probably be last again. If the hosts only reply to the peer's segments, as a broker does
// with PUBACKs, the number of replies is a better guide. The zero value is ready to use.
type burstPredictor struct {
	newest   *Stream // newest is the stream that made the latest write.
	isFirst  bool    // isFirst is set if that was the stream's first write.
	newestAt time.Duration
	pending  bool // pending is set while a recorded write waits for its frame.
	ending   bool // ending is set once that frame is due at endAt.
	endAt    time.Duration
	replies  replyCounter
}

// wrote records a write of size bytes that may wait for at most a burst.
// A stream's first write is not taken for the end of a burst, because a client waits for the answer to it.
// The remaining writes of a short connection can then share a frame.
func (p *burstPredictor) wrote(now, burst time.Duration, s *Stream, size int) {
	if p.newest != nil {
		p.newest.wasLast = !p.isFirst && now-p.newestAt >= burst
		p.replies.verify(p.newest.wasLast)
	}
	p.newest = s
	p.newestAt = now
	p.isFirst = s.out.written == int64(size)
	p.endAt = now
	isLast, isKnown := p.replies.wrote()
	if isKnown && !p.isFirst {
		p.ending = isLast
	} else {
		p.ending = p.ending || s.wasLast
		if p.pending {
			p.endAt += quietTime
		}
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

// clear records that the earlier writes have been sent.
func (p *burstPredictor) clear() {
	p.pending = false
	p.ending = false
}

// A replyCounter predicts that a burst has one write for each data segment in the peer's latest frame.
type replyCounter struct {
	awaited       int  // awaited counts the segments that no write has followed yet.
	predictedLast bool // predictedLast is the prediction for the latest write.
	matches       int  // matches counts the bursts since the last wrong prediction, up to minMatches.
}

// beginFrame records that a frame has arrived from the peer.
func (c *replyCounter) beginFrame() { c.awaited = 0 }

// received records a data segment of that frame.
func (c *replyCounter) received() { c.awaited++ }

// wrote records a write, and predicts whether it is the last of its burst.
// The result isKnown is false if the write is not a reply, or if a recent prediction was wrong.
func (c *replyCounter) wrote() (isLast, isKnown bool) {
	isReply := c.awaited > 0
	c.predictedLast = c.awaited == 1
	c.awaited = max(c.awaited-1, 0)
	return c.predictedLast, isReply && c.matches == minMatches
}

// verify compares the prediction for the latest write with what has happened.
func (c *replyCounter) verify(wasLast bool) {
	switch {
	case wasLast != c.predictedLast:
		c.matches = 0
	case wasLast:
		c.matches = min(c.matches+1, minMatches)
	}
}
