package lanecore

import (
	"time"

	"sheaf/engine/aggregate"
)

const (
	// turnShare is the share of the codec's time slice after which a turn ends, because the next frame may take a
	// whole one.
	turnShare = 0.5
	// A rest is as long as its turn, up to maxRest. On a single core, that is when the gateway reads what has arrived.
	// It also keeps the frames from queueing at a peer that is about as fast.
	maxRest = 4 * time.Millisecond
	// maxPeerWait bounds the further wait for a slower peer, which may have no frame to report its progress in. The
	// codec fits its slices to the slower end, so a longer estimate comes from packet loss or a busy host.
	maxPeerWait = 300 * time.Millisecond
	// turnMemory is for how long after a turn the lane expects further large messages.
	turnMemory = time.Minute

	// The first large messages of an epoch pause after trialWork of CPU time, until the peer has decoded them or
	// maxPeerWait has passed. A far slower peer shows that before it has been sent seconds of work.
	trialWork = 15 * time.Millisecond
)

// A turnState says whether flows with a backlog may send.
type turnState uint8

const (
	running turnState = iota // They may.
	resting                  // Only sparse flows may send, until the rest ends.
	yielded                  // The sparse flows' last frame is leaving, and the next poll starts a turn.
)

// turns shares the CPU between large messages and sparse flows. The body model works on large messages for a turn,
// which is one time slice of the codec. They then rest, and only sparse flows send.
type turns struct {
	state turnState
	used  float64       // used is the share of a slice that the current turn has taken.
	took  time.Duration // took is its CPU time at this end.

	polled  time.Duration // polled is the time of the last poll.
	restEnd time.Duration
	// ownRestEnd is when the rest would end without the wait for the peer.
	ownRestEnd time.Duration
	// expectedUntil is until when the queue probably holds large messages.
	expectedUntil time.Duration

	peer     peerSpeed
	hadTrial bool
}

// encoded records a frame that took some CPU time, and some share of a slice.
func (t *turns) encoded(now time.Duration, frame uint64, size int, took time.Duration, share float64) {
	if share > 0 {
		t.used += share
		t.took += took
		t.peer.sent(now, frame, size, took)
	}
}

// isOver reports whether the current turn has had its time.
func (t *turns) isOver() bool { return t.isOverAfter(0) }

// isOverAfter is like isOver, with a further share of a slice.
func (t *turns) isOverAfter(share float64) bool { return t.used+share >= turnShare }

// endPoll starts a rest if the turn is over. The rest includes the time that a slower peer needs to catch up.
func (t *turns) endPoll(now time.Duration) {
	t.polled = now
	if !t.isOver() {
		return
	}

	slowest := t.peer.scale(now, t.took)
	t.state = resting
	t.ownRestEnd = t.peer.last + min(slowest, maxRest)
	t.restEnd = t.ownRestEnd + min(slowest-t.took, maxPeerWait)

	if !t.hadTrial && t.peer.work >= trialWork {
		t.restEnd = t.peer.last + maxPeerWait
		t.hadTrial = true
	}

	t.used = 0
	t.took = 0
	t.expectedUntil = now + turnMemory
}

// batch limits the bytes that are taken from the queue at once. A packet cannot be put back, so they are taken
// one by one if any of them may end the turn.
func (t *turns) batch(now time.Duration, bytes int) int {
	if now < t.expectedUntil {
		return 1
	}
	return bytes
}

// deadline returns when the next poll is due for a rest or for segments. Those that were already due at the last
// poll belong to a backlog, which waits for the end of the rest.
func (t *turns) deadline(segmentsDue time.Duration) time.Duration {
	switch {
	case t.state == running:
		return segmentsDue
	case segmentsDue <= t.polled:
		return t.restEnd
	}
	return min(segmentsDue, t.restEnd)
}

// beginPoll starts a poll, and reports whether flows with a backlog may send in it. Otherwise it has taken the
// packets and segments of the sparse flows.
func (e *End) beginPoll(now time.Duration, g grant) (isTurn bool) {
	t := &e.turns
	since := e.lag.since
	e.lag.beginPoll(now, e.blocked(), e.path.RTT)
	t.peer.observe(now, e.path)
	if t.state == running {
		return true
	}

	e.lag.since = since // The backlog has waited since before its first turn.
	if t.state != yielded {
		g.sparseOnly = true
		e.takePackets(now, g)
		if e.wantsSegments(now) {
			e.takeSegments(now, g)
		}

		if now < t.restEnd {
			return false
		}
		if e.framer.hasPromptPackets() || e.framer.segments > 0 {
			// These must leave before the next turn begins, or they would wait for it at both ends.
			e.flush(now, aggregate.FlushFull)
			t.state = yielded
			return false
		}
	}

	t.state = running
	return true
}

// noteAcknowledged learns the peer's speed from how many frames it has decoded. It reports whether that has ended
// the wait for the peer.
func (e *End) noteAcknowledged(now time.Duration, frames uint64) (waitEnded bool) {
	t := &e.turns
	t.peer.acknowledged(now, frames, e.path.MinRTT)

	earliest := max(now, t.ownRestEnd)
	if t.restEnd <= earliest || !t.peer.hasCaughtUp() {
		return false
	}

	t.restEnd = earliest
	return true
}
