package lanecore

import (
	"testing"
	"time"
)

func TestOneWayFramesAskAtTheirLimits(t *testing.T) {
	for _, test := range []struct {
		size  int
		gap   time.Duration
		every uint64
	}{
		{10, time.Second, maxUnaskedFrames},
		{maxUnaskedBytes / 4, time.Second, 4},
		{maxUnaskedBytes/4 - 1, time.Second, 5},
		{10, maxUnaskedAge / 2, 3},
		{10, maxUnaskedAge/2 - 1, 4},
	} {
		var unanswered, answered requests
		for n := uint64(1); n <= 3*test.every; n++ {
			now, f := time.Duration(n)*test.gap, outgoing{data: make([]byte, test.size), number: n, packets: 1}
			if asks := unanswered.sent(now, f); asks != (n%test.every == 0) {
				t.Errorf("%+v: frame %d asks: %v", test, n, asks)
			}
			if answered.sent(now, f) {
				t.Errorf("%+v: frame %d asks, although all before it are acknowledged", test, n)
			}
			answered.received(n)
		}
	}
}
