package lanecore

import (
	"testing"
	"time"

	"sheaf/engine/wire"
	"sheaf/tunnel"
)

func TestBusyTransportOnlyPostponesAStall(t *testing.T) {
	var timer StallTimer
	for i := 1; i <= stallChecks*busyDiscount; i++ {
		if timer.Check(0, tunnel.Path{InFlight: 1}) != (i == stallChecks*busyDiscount) {
			t.Errorf("check %d", i)
		}
	}
}

func TestPacerGrants(t *testing.T) {
	const window, frame, sparseWindow = 40_000, 10_000, 2 * (40_000 + minFrameLimit)
	for _, test := range []struct {
		class    tunnel.Class
		inFlight int
		waited   time.Duration
		want     grant
	}{
		{tunnel.ClassBulk, 0, 0, grant{frame, frame, false}},
		{tunnel.ClassBulk, window - 1, 0, grant{frame, 1, false}},
		{tunnel.ClassBulk, window, 0, grant{frame, frame, true}},
		{tunnel.ClassMessages, window, 0, grant{frame, window / 8, false}},
		{tunnel.ClassBulk, sparseWindow - 1, 0, grant{frame, frame, true}},
		{tunnel.ClassBulk, sparseWindow, time.Second, grant{}},
		{tunnel.ClassBulk, sparseWindow, 2 * time.Second, grant{frame, 1, false}},
	} {
		pc := pacer{class: test.class}
		if got := pc.grant(test.waited, tunnel.Path{RTT: 4 * frameTime, Window: window, InFlight: test.inFlight}); got != test.want {
			t.Errorf("%+v: got %+v", test, got)
		}
	}
}

func TestAckSpacingFollowsTheQueue(t *testing.T) {
	const ms = time.Millisecond
	for rtt, want := range map[time.Duration]time.Duration{290 * ms: 0, 300 * ms: 0, 340 * ms: 40 * ms, 2000 * ms: 100 * ms} {
		if got := ackSpacing(tunnel.Path{RTT: rtt, MinRTT: 300 * ms}); got != want {
			t.Errorf("with a round trip of %v the spacing is %v, want %v", rtt, got, want)
		}
	}
}

func TestIsFast(t *testing.T) {
	const least = 4 * wire.MaxPacket * int(time.Second/frameTime) // bytes per second
	const rtt, window = 10 * time.Millisecond, 1 << 20
	for name, c := range map[string]struct {
		path tunnel.Path
		want bool
	}{
		"unknown":                     {tunnel.Path{}, false},
		"at the limit":                {tunnel.Path{RTT: rtt, Window: window, Rate: least + 1}, true},
		"below the limit":             {tunnel.Path{RTT: rtt, Window: window, Rate: least - 1}, false},
		"a short path without a rate": {tunnel.Path{RTT: rtt, Window: window, Pace: 10 * least}, false},
		"a small window":              {tunnel.Path{RTT: rtt, Window: window / 20, Rate: 10 * least}, false},
		"silent":                      {tunnel.Path{RTT: rtt, Window: window, Rate: 10 * least, Silent: true}, false},
		"policed":                     {tunnel.Path{RTT: rtt, Window: window, Rate: 10 * least, Policed: true}, false},
		"fast TCP":                    {tunnel.Path{RTT: rtt, Pace: least + 1}, true},
		"slow TCP":                    {tunnel.Path{RTT: rtt, Pace: least - 1}, false},
	} {
		if got := IsFast(c.path); got != c.want {
			t.Errorf("%s: IsFast reports %v, want %v", name, got, c.want)
		}
	}
}
