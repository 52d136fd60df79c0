package hold

import (
	"time"

	"sheaf/internal/core/split/keepalive"
	"sheaf/internal/core/split/stream"
)

// adaptiveBurst is the longest burst window that a gateway shortens when no further message is expected.
const adaptiveBurst = 5 * time.Millisecond

// slots predicts when an MQTT host will reach its limit of messages in flight. Some clients refuse to
// publish at that limit, so the replies must arrive earlier. Messages inside WebSocket are not counted.
//
// With a limit of n, a message's slot is needed again n messages later. The prediction is that those
// take as long as the last n did, which is true of steady senders and of regular bursts.
type slots struct {
	taken [keepalive.AssumedLimit]time.Duration // taken has the times of the latest messages, newest first.
	count int
}

// take records a message, and returns how long it may wait if its reply then takes replyTime.
func (s *slots) take(now time.Duration, limit int, replyTime time.Duration) time.Duration {
	// One slot stays spare. A host that fills them all may be dropping messages, which hides its rate.
	cycle := s.cycle(now, limit-1)
	copy(s.taken[1:], s.taken[:])
	s.taken[0] = now
	s.count = min(s.count+1, len(s.taken))
	if cycle == stream.Never {
		return stream.Never
	}
	margin := cycle / 16 // It covers the jitter of the host and the link.
	return cycle - margin - replyTime
}

// cycle returns how long the host takes to send limit messages, or Never if that is unknown.
func (s *slots) cycle(now time.Duration, limit int) time.Duration {
	n := min(s.count, limit)
	if n <= 0 {
		return stream.Never
	}
	elapsed := now - s.taken[n-1]
	if elapsed < blockedGap { // A single burst shows no rate.
		return stream.Never
	}
	if n == limit {
		return elapsed
	}
	if n < limit/3 { // There are too few messages to extrapolate from.
		return stream.Never
	}
	// The connection is new, and its first message has already used up a part of its time.
	return elapsed * time.Duration(limit-n) / time.Duration(n)
}
