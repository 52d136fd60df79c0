package lab

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyExactDeliveryPasses(t *testing.T) {
	for arrivals, ok := range map[string]bool{"ab": true, "a": false, "b": false, "ba": false, "bab": false, "aab": false, "abb": false, "ax": false} {
		var tracker Tracker[string]
		tracker.Sent([]byte("a"), "topic")
		tracker.Sent([]byte("b"), "topic")
		for _, body := range []byte(arrivals) {
			tracker.Arrived([]byte{body}, "topic")
		}
		if problems := tracker.Problems(); (len(problems) == 0) != ok {
			t.Errorf("a and b arrive as %q: the problems are %q", arrivals, problems)
		}
	}
}

func TestEachKeyHasItsOwnDelivery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker[int]
		tracker.Sent([]byte("a"), 1, 2)
		for _, key := range []int{2, 1} {
			if tracker.Complete() {
				t.Errorf("the tracker is complete before the delivery to %d", key)
			}
			time.Sleep(time.Second)
			tracker.Arrived([]byte("a"), key)
		}
		if !tracker.Complete() {
			t.Errorf("the delivery is incomplete, and still misses %v", tracker.Missing())
		}
		if got, want := tracker.Latencies(), []time.Duration{time.Second, 2 * time.Second}; !slices.Equal(got, want) {
			t.Errorf("the latencies are %v, want %v", got, want)
		}
	})
}
