package schedule

import (
	"testing"
	"time"

	"sheaf/parsers"
)

var (
	newMessage     = traits{tcp: true, payload: true, message: parsers.ClassData}
	retransmission = traits{tcp: true, payload: true, message: parsers.ClassData, old: true}
	ackMessage     = traits{tcp: true, payload: true, message: parsers.ClassAck}
)

// steady feeds the schedule one flow's segments at a fixed interval. It returns the size and the
// longest delay of the last frame that was sent, and the time of the last segment.
func (s timed) steady(t traits, interval time.Duration, n int) (packets int, delay, now time.Duration) {
	var f Flow
	var h gapHistory
	for range n {
		now += interval
		if at, _, ok := s.Deadline(); ok && at < now {
			packets, delay, f.acks = s.Packets(), at-s.frame.first, 0
			s.flushed(at)
		}
		s.add(now, s.ruleFor(now, t, &f), one())
		s.predict(&h, 0)
	}
	return packets, delay, now
}

func TestLongWindow(t *testing.T) {
	for _, c := range []struct {
		name             string
		traits           traits
		window, interval time.Duration
		packets          int
		delay            time.Duration
	}{
		{"a dense feed fills the window", newMessage, 2000 * ms, 9 * ms, 222, 2000 * ms},
		{"a batch ends with its last expected burst", newMessage, 2000 * ms, 700 * ms, 3, 1425 * ms},
		{"no second burst is certain to fit", newMessage, 1000 * ms, 950 * ms, 1, 0},
		{"a sparse feed", newMessage, 2000 * ms, time.Minute, 1, 0},
		{"retransmissions", retransmission, 2000 * ms, 200 * ms, 1, 0},
		{"acknowledgements", ackMessage, 2000 * ms, 2 * ms, 13, burstWindow},
	} {
		packets, delay, _ := configured(t, Config{Window: c.window}).steady(c.traits, c.interval, 1000)
		if packets != c.packets || delay > c.delay || delay < c.delay-burstWindow {
			t.Errorf("%s: %d packets after %v, want %d after %v", c.name, packets, delay, c.packets, c.delay)
		}
	}
}

func TestWhatEndsABatch(t *testing.T) {
	s := configured(t, Config{Window: time.Second})
	_, _, now := s.steady(newMessage, 100*ms, 100)
	s.flushed(now)
	s.ruleFor(now, newMessage, &Flow{})
	s.copies(3, now, set(3))
	s.ack(now, &Group{})
	s.due(now+time.Second, ReasonWindow)
	s.add(now, rule{class: parsers.ClassPing, limit: 100 * ms}, one())
	s.due(now+100*ms, ReasonPing)
	s.urgent(now)
	s.goes(now, ReasonUrgent)
	s.ack(now, &Group{}) // It waits for the next batch.
	s.goes(now+time.Second, ReasonWindow)
	now += time.Second // The feed has stopped.
	s.ack(now, &Group{})
	s.due(now+25*ms, ReasonAck)
}

func TestResponsesToBatchesRequestNoAcknowledgement(t *testing.T) {
	for window, want := range map[time.Duration]bool{burstWindow: true, burstWindow + 1: false} {
		s := configured(t, Config{Window: window})
		s.steady(ackMessage, ms, 5)
		if s.NeedsAck() != want {
			t.Errorf("window %v: asks is %v", window, s.NeedsAck())
		}
	}
}
