package lab

import (
	"testing"
	"time"
)

// HangGuard bounds a wait for something that must happen. It is not a performance limit.
const HangGuard = time.Minute

// Eventually polls f until it returns "". Any other result describes the unmet condition.
func Eventually(t *testing.T, limit time.Duration, f func() string) {
	t.Helper()
	for deadline := time.Now().Add(limit); ; time.Sleep(50 * time.Millisecond) {
		missing := f()
		if missing == "" {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("after %v: %s", limit, missing)
		}
	}
}

// LongestTimer exceeds the longest TCP retransmission timeout (TCP_RTO_MAX, 120 s).
const LongestTimer = 130 * time.Second

// MissingUnless returns "" if ok is true, and otherwise what. It forms a result for [Eventually].
func MissingUnless(ok bool, what string) string {
	if ok {
		return ""
	}
	return what
}

// SleepUntil sleeps until the given time.
func SleepUntil(at time.Time) { time.Sleep(time.Until(at)) }
