package schedule

import (
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
)

// Each client offers more than it could send if every round trip included a batch.
func TestLongWindowDoesNotCapRate(t *testing.T) {
	for name, c := range map[string]struct {
		client
		rtt time.Duration
	}{
		"in-flight limit":      {client{interval: 20 * ms, inFlight: 20, responses: qos1}, 10 * ms},
		"with Nagle":           {client{interval: 20 * ms, inFlight: 20, responses: qos1, nagle: true}, 40 * ms},
		"by satellite":         {client{interval: 60 * ms, inFlight: 20, responses: qos1}, 600 * ms},
		"QoS 2":                {client{interval: 30 * ms, inFlight: 20, responses: qos2, nagle: true}, 40 * ms},
		"QoS 2, one at a time": {client{interval: 200 * ms, inFlight: 1, responses: qos2}, 40 * ms},
		"request and reply":    {client{interval: 50 * ms, inFlight: 1, responses: reply}, 10 * ms},
		"TCP window":           {client{interval: 20 * ms, size: 1000, tcpWindow: 8000}, 40 * ms},
	} {
		for _, window := range []time.Duration{500 * ms, 2 * time.Second} {
			for feeds := range 4 { // Each bit adds another client's feed in one direction.
				n := newNetwork(t, window, c.rtt)
				longest := n.start(c.client)
				for from := range 2 {
					if feeds>>from&1 != 0 {
						n.start(client{from: from, interval: 30 * ms, poisson: true})
					}
				}
				n.run(15 * window)
				if longest() > 4*window {
					t.Errorf("%s, window %v, feeds %02b: a message waited %v", name, window, feeds, longest())
				}
			}
		}
	}
}

// These backlogs take longer to detect, but they do not grow with time.
func TestBacklogStaysBounded(t *testing.T) {
	const window = 2 * time.Second
	for name, c := range map[string]client{
		"slight overload":        {interval: 70 * ms, inFlight: 20, responses: qos1},
		"slow server and client": {interval: 200 * ms, inFlight: 1, responses: reply, service: 20 * ms, think: 20 * ms},
	} {
		n := newNetwork(t, window, 40*ms)
		longest := n.start(c)
		n.run(500 * window)
		if longest() > (maxBackoff+2)*window {
			t.Errorf("%s: a message waited %v", name, longest())
		}
	}
}

func TestLongWindowStillBatches(t *testing.T) {
	const window, windows = 2 * time.Second, 50
	for name, c := range map[string]struct {
		client
		clients int
		frames  float64 // frames is the most per window, in both directions. A batch and its response are two.
	}{
		"a dense feed":               {client{interval: 15 * ms, responses: qos1}, 1, 2},
		"far below its limit":        {client{interval: 200 * ms, inFlight: 20, responses: qos1}, 1, 2},
		"many sensors":               {client{interval: time.Second, responses: qos1}, 40, 2},
		"rare events":                {client{interval: 10 * time.Second, poisson: true, responses: qos1}, 200, 2.5},
		"one message in each window": {client{interval: window, responses: qos1}, 40, 4.5},
		"a feed with Nagle":          {client{interval: 15 * ms, nagle: true}, 1, 3},
	} {
		n := newNetwork(t, window, 40*ms)
		for range c.clients {
			n.start(c.client)
		}
		n.run(windows * window)
		if got := float64(n.ends[0].frames+n.ends[1].frames) / windows; got > c.frames+0.1 {
			t.Errorf("%s: %.1f frames per window, want at most %v", name, got, c.frames)
		}
	}
}

func TestExemptionExpires(t *testing.T) {
	const window = 500 * ms
	n := newNetwork(t, window, 10*ms)
	n.start(client{interval: ms, inFlight: 1, responses: reply})
	n.start(client{interval: 100 * ms})
	n.run(5 * window)
	pauses := 0
	for range 2 * maxExemption * 2 { // Each step is half a window.
		before := n.ends[0].frames
		n.run(window / 2)
		if n.ends[0].frames == before {
			pauses++
		}
	}
	if pauses < 1 || pauses > 4 {
		t.Errorf("the client paused for %d half windows in two exemptions, want 1 to 4", pauses)
	}
}

func TestAckOfTwoFullSegmentsEndsABatch(t *testing.T) {
	for acked, want := range map[seqnum.Value]time.Duration{fullAck - 1: time.Second, fullAck: burstWindow} {
		s := configured(t, Config{Window: time.Second})
		var f Flow
		s.Add(0, &Packet{TCP: true, Ack: 1}, &f, &Group{})
		_, _, now := s.steady(newMessage, 100*ms, 100)
		s.flushed(now)
		s.Add(now, &Packet{Len: 1, Classes: Classes(0).With(newMessage.message)}, &Flow{}, &Group{})
		s.Add(now, &Packet{TCP: true, Ack: 1 + acked/2}, &f, &Group{})
		s.Add(now, &Packet{TCP: true, Ack: 1 + acked}, &f, &Group{})
		s.due(now+want, ReasonWindow)
	}
}
