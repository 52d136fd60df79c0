//go:build linux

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
	var missing string
	met := Poll(time.Now().Add(limit), 50*time.Millisecond, func() bool {
		missing = f()
		return missing == ""
	})
	if !met {
		t.Fatalf("after %v: %s", limit, missing)
	}
}

// Poll calls done at intervals until it returns true or the deadline has passed, and returns its last
// result. It is for roles, which have no test to fail, and for benchmarks that report what is missing.
func Poll(deadline time.Time, interval time.Duration, done func() bool) bool {
	for !done() {
		if time.Now().After(deadline) {
			return false
		}
		time.Sleep(interval)
	}
	return true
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
