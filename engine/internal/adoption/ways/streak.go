package ways

import (
	"net/netip"
	"time"
)

// After a failure, new connections avoid the cheapest way. The time doubles with each further failure.
const minAvoidance, maxAvoidance = time.Minute, 15 * time.Minute

// A streak holds the failures of the cheapest way since it last answered any device. It has only those that came
// before the server's first byte, which are rarely the device's doing. It applies to the other devices once two have had one.
type streak struct {
	failures int
	// first is the device that has had the first failure, and isShared is set once another has had one.
	first    netip.Addr
	isShared bool

	failedAt, avoidUntil time.Duration
	// One device at a time tries to return. trialWait is the last pause before nextTrial.
	nextTrial, trialWait time.Duration
}

func (s *streak) covers(client netip.Addr) bool {
	return s.failures > 0 && (s.isShared || client == s.first)
}

// add records a failure. Those of connections that began before the way was to be tried again count as one.
func (s *streak) add(now time.Duration, client netip.Addr, began time.Duration) {
	if s.failures == 0 {
		s.first = client
	}
	if s.failures == 0 || began >= s.avoidUntil && s.covers(client) {
		s.failures++
	}
	avoidance := minAvoidance
	for i := 1; i < s.failures && avoidance < maxAvoidance; i++ {
		avoidance *= 2
	}
	s.isShared = s.isShared || client != s.first
	s.failedAt, s.avoidUntil = now, now+min(avoidance, maxAvoidance)
}

// trialTime returns when the next device may be reset.
func (s *streak) trialTime() time.Duration {
	return max(s.failedAt+FirstPause, s.avoidUntil, s.nextTrial)
}

// noteTrial makes the other devices wait until the way has answered, or for the next trial.
func (s *streak) noteTrial(now time.Duration) {
	s.trialWait = min(2*max(s.trialWait, FirstPause), pauses[len(pauses)-1])
	s.nextTrial = now + s.trialWait
}
