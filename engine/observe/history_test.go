package observe

import (
	"testing"
	"time"

	"sheaf/engine/status"
)

func TestHistoryCoversADayInBoundedSpace(t *testing.T) {
	if testing.Short() {
		t.Skip("too slow for -short: make test-full")
	}
	var h History
	for now := time.Duration(0); now < 2*historySpan; now += minStep {
		totals := status.Totals{Plain: uint64(now / time.Second)}
		h.Add(now, totals)
		samples := h.Samples(now, time.Unix(0, 0).Add(now), totals)
		if n := len(samples); n > historySteps+2 || n < min(int(now/minStep)+1, historySteps/2) {
			t.Fatalf("%d samples after %v", n, now)
		}
		first, last := samples[0], samples[len(samples)-1]
		span := time.Duration(last.At-first.At) * time.Second
		if last.Plain != uint64(now/time.Second) || span > historySpan || span < min(now, historySpan-maxStep) {
			t.Fatalf("after %v the history runs from %v to %v", now, first, last)
		}
		for i, s := range samples[1:] {
			if gap := time.Duration(s.At-samples[i].At) * time.Second; gap <= 0 || gap > maxStep || s.Plain != uint64(s.At) {
				t.Fatalf("after %v, sample %v follows %v", now, s, samples[i])
			}
		}
	}
}

func TestHistoryFollowsAClockStep(t *testing.T) {
	var h History
	h.Add(0, status.Totals{})
	for _, wall := range []int64{100, 2e9} {
		if got := h.Samples(time.Minute, time.Unix(wall, 0), status.Totals{}); got[0].At != wall-60 {
			t.Errorf("with the clock at %d: %v", wall, got)
		}
	}
}
