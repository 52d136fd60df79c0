package ways

import (
	"net/netip"
	"time"
)

// After a failure, new connections avoid the cheapest way. The time doubles with each further failure.
const minAvoidance, maxAvoidance = time.Minute, 15 * time.Minute

// A streak counts the failures of the cheapest way since the server last answered any device on that way.
// It counts only failures before the server's first byte, which a device rarely causes.
// A streak affects only the device that failed first, until a second device fails too. It then affects all devices.
type streak struct {
	failures int
	// first is the device that failed first. isShared is set once another device has failed too.
	first    netip.Addr
	isShared bool

	failedAt, avoidUntil time.Duration
	// Only one device at a time tries to return to the cheapest way. nextTrial is the earliest time for the next one,
	// and trialWait is the length of the pause that ends then.
	nextTrial, trialWait time.Duration
}

func (s *streak) covers(client netip.Addr) bool {
	return s.failures > 0 && (s.isShared || client == s.first)
}

// add records a failure. Failures of connections that began before avoidUntil do not increase the count.
func (s *streak) add(now time.Duration, client netip.Addr, began time.Duration) {
	if s.failures == 0 {
		s.first = client
	}
	if s.failures == 0 || (began >= s.avoidUntil && s.covers(client)) {
		s.failures++
	}
	avoidance := minAvoidance
	for i := 1; i < s.failures && avoidance < maxAvoidance; i++ {
		avoidance *= 2
	}
	s.isShared = s.isShared || client != s.first
	s.failedAt = now
	s.avoidUntil = now + min(avoidance, maxAvoidance)
}

// trialTime returns when the next device may be reset.
func (s *streak) trialTime() time.Duration {
	return max(s.failedAt+FirstPause, s.avoidUntil, s.nextTrial)
}

// noteTrial makes the other devices wait until the server has answered on the cheapest way,
// or until the next trial is due.
func (s *streak) noteTrial(now time.Duration) {
	s.trialWait = min(2*max(s.trialWait, FirstPause), longestPause)
	s.nextTrial = now + s.trialWait
}
