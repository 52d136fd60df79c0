package carryover

import (
	"math"
	"time"
)

const (
	// maxDuration bounds the times of a state, so that no sum of a few overflows.
	maxDuration = 20 * 365 * 24 * time.Hour
	// maxCount does the same for its counts and positions.
	maxCount = math.MaxInt64 / 16
)

// A Moment is a reading of a monotonic clock, counted from the time of saving. The pause between the two processes does
// not count. The reading 0 stands for "not yet" in the cores, and stays 0.
type Moment int64

// MomentOf returns the moment of a reading that is saved at now.
func MomentOf(now, reading time.Duration) Moment {
	switch {
	case reading == 0:
		return 0
	case reading < now:
		return Moment(reading - now)
	}
	return Moment(reading - now + 1)
}

// Reading undoes MomentOf for a state that is restored at now. The result is negative if it precedes the clock's start.
func (m Moment) Reading(now time.Duration) time.Duration {
	offset := min(max(time.Duration(m), -maxDuration), maxDuration)
	if offset > 0 {
		offset--
	}
	if m == 0 {
		return 0
	}
	if now+offset == 0 {
		return -1
	}
	return now + offset
}

// AreDurations reports whether all values are plausible lengths of time.
func AreDurations(values ...time.Duration) bool {
	for _, v := range values {
		if v < 0 || v > maxDuration {
			return false
		}
	}
	return true
}

// AreCounts reports whether all values are plausible counts or positions.
func AreCounts[T int | int64](values ...T) bool {
	for _, v := range values {
		if v < 0 || int64(v) > maxCount {
			return false
		}
	}
	return true
}
