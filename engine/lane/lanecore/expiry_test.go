package lanecore

import (
	"testing"
	"time"

	"sheaf/engine/lane/thin"
)

// A streamed is a frame with a perishable packet: the time in its stamp, when it arrives, and whether it must expire.
type streamed struct {
	stamp, arrival time.Duration
	expires        bool
}

func TestExpiry(t *testing.T) {
	const s, maxAge, day = time.Second, 600 * ms, 24 * time.Hour
	const outage = 3*s + tick
	for name, frames := range map[string][]streamed{
		"the longest hold":    {{0, outage, false}},
		"the shortest outage": {{0, outage + ms, true}},
		"after an outage, the maximum age applies": {
			{0, 20 * s, true}, {19 * s, 20 * s, true}, {19*s + 2*tick, 20 * s, false}, {21 * s, 21 * s, false},
		},
		"a backlog is no outage":       {{0, s, false}, {0, 2 * s, false}, {0, 3 * s, false}, {0, 4 * s, false}},
		"idleness is no outage":        {{0, 0, false}, {60 * s, 61 * s, false}},
		"an outage after a silent day": {{day, day + 21*s, true}},
		"a slow clock":                 {{day, day + day/driftDivisor, false}, {2 * day, 2 * (day + day/driftDivisor), false}},
		"a fast clock":                 {{day, day - 20*s, false}, {day + 20*s, day + 20*s, true}},
		"a clock that was paused":      {{10 * s, 70 * s, true}, {20 * s, 80 * s, false}, {30 * s, 100 * s, true}},
		"two equal outages":            {{0, 20 * s, true}, {20 * s, 20 * s, false}, {60 * s, 80 * s, true}},
	} {
		const began = time.Hour
		x := expiry{clock: newPeerClock(began), heardAt: began}
		for i, f := range frames {
			now := began + f.arrival
			x.heard(now, 500*ms)
			x.stamped(now, stamp{f.stamp, maxAge})
			if got := x.isExpired(now, x.sentAt(now, 0, false), 500*ms); got != f.expires {
				t.Errorf("%s: frame %d expires: %v", name, i, got)
			}
		}
	}
}

func TestOutageIsLongerOnASlowPath(t *testing.T) {
	const maxAge = 2 * time.Second
	if isOutage(2*maxAge, maxAge) || !isOutage(2*maxAge+1, maxAge) {
		t.Error("an outage does not begin after twice the maximum age")
	}
}

// The first frame is lost, and the second waits for it at the reader while an outage holds up the repair.
func TestDatagramExpiresBehindALostOne(t *testing.T) {
	for outage, want := range map[time.Duration]int{0: 2, 20 * time.Second: 0} {
		s := newScript(t, func(c *Config) { c.MaxAge, c.Stall = 500*ms, 0 })
		poll := func(after time.Duration) *thin.Output {
			s.now += after
			out, _ := s.ends[a].Poll(s.now, nil)
			return out
		}
		delivered := 0
		deliver := func(now time.Duration, out *thin.Output) {
			err := s.ends[b].Deliver(now, out, func(packets [][]byte) error {
				delivered += len(packets)
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		s.send(a, 10)
		poll(10 * ms)
		s.send(a, 10)
		second := poll(10 * ms)
		deliver(s.now, second)
		repair := poll(400 * ms)
		deliver(s.now+outage, repair)
		if delivered != want || s.ends[b].Expected() != 3 {
			t.Errorf("outage of %v: %d packets of %d frames were delivered, want %d", outage, delivered, s.ends[b].Expected()-1, want)
		}
	}
}
