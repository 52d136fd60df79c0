package hold

import (
	"cmp"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

// adaptiveBurst is the longest burst window that a gateway shortens when no further message is expected.
const adaptiveBurst = 5 * time.Millisecond

// slots predicts when an MQTT host will reach its limit of messages in flight. Some clients refuse to
// publish at that limit, so the replies must arrive earlier. Messages inside WebSocket are not counted.
//
// With a limit of n, a message's slot is needed again n messages later. The prediction is that those
// take as long as the last n did, which is true of steady senders and of regular bursts. The replies are
// timed too, because the other host may need much longer than the link.
type slots struct {
	messages [keepalive.AssumedLimit]slot // messages has the latest ones, newest first.
	count    int
	inFlight int // inFlight is how many of them awaited a reply at the last call of follow.
	// replyTime is the recent maximum of the time from a message's frame to its first reply, or 0 if that is unknown.
	replyTime time.Duration
}

// A slot has the times of one message.
type slot struct {
	takenAt time.Duration
	sentAt  time.Duration // sentAt is Never until the message is known to have left.
}

const (
	// assumedAnswer is how long the other host may take for a reply until one has been timed.
	assumedAnswer = 2 * time.Second
	// replyWeight is the inverse of the weight with which a quick reply lowers slots.replyTime.
	replyWeight = 4
)

// take records a message that needs so many replies, and returns how long it may wait. The link
// takes linkTime for all of them.
func (s *slots) take(now time.Duration, limit, replies int, linkTime time.Duration) time.Duration {
	// One slot stays spare. A host that fills them all may be dropping messages, which hides its rate.
	cycle := s.cycle(now, limit-1)
	copy(s.messages[1:], s.messages[:])
	s.messages[0] = slot{takenAt: now, sentAt: stream.Never}
	s.count = min(s.count+1, len(s.messages))
	if cycle == stream.Never {
		return stream.Never
	}
	margin := cycle / 16 // It covers the jitter of the host and the link.
	return cycle - max(linkTime+margin, time.Duration(replies)*cmp.Or(s.replyTime, linkTime+assumedAnswer))
}

// sent records that all messages so far had left by the given time, which may be Never.
func (s *slots) sent(at time.Duration) {
	for i := range s.count {
		s.messages[i].sentAt = min(s.messages[i].sentAt, at)
	}
}

// follow takes the number of messages in flight. Replies come in order, so a fall answers the oldest one.
func (s *slots) follow(now time.Duration, inFlight int) {
	oldest := min(s.inFlight, s.count) - 1
	isAnswered := inFlight < s.inFlight
	s.inFlight = inFlight
	if !isAnswered || oldest < 0 || s.messages[oldest].sentAt == stream.Never {
		return
	}
	took := max(now-s.messages[oldest].sentAt, 1)
	s.replyTime = max(took, s.replyTime-(s.replyTime-took)/replyWeight)
}

// cycle returns how long the host takes to send limit messages, or Never if that is unknown.
func (s *slots) cycle(now time.Duration, limit int) time.Duration {
	n := min(s.count, limit)
	if n <= 0 {
		return stream.Never
	}
	elapsed := now - s.messages[n-1].takenAt
	if elapsed < blockedGap { // A single burst shows no rate.
		return stream.Never
	}
	if n == limit {
		return elapsed
	}
	if n < limit/3 && s.replyTime > 0 {
		// So few messages are a poor guide, which is only needed until the replies are timed.
		return stream.Never
	}
	// The connection is new, and its first message has already used up a part of its time.
	return elapsed * time.Duration(limit-n) / time.Duration(n)
}
