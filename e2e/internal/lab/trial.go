//go:build linux

package lab

import (
	"fmt"
	"testing"
	"time"

	"sheaf/engine/status"
)

// A Trial is a fan-out with its expected results through the tunnel.
type Trial struct {
	FanOut
	Delivery TopicKey // Delivery selects the status counter for deliveries. The zero value skips the check.
	Ack      TopicKey // Ack does the same for their acknowledgements.
	Typical  float64  // The typical WAN bytes per delivered message.
}

// A TopicKey is the key of a message counter in the status.
type TopicKey struct{ Protocol, Message, Topic string }

func (f Trial) String() string {
	s := f.Protocol
	if f.QoS > 0 {
		s += ", acknowledged"
	}
	if f.PublisherAtSite {
		return s + ", published beside the clients"
	}
	return s + ", published beside the broker"
}

// Compare runs fan-outs without the tunnel and then through it. Every message must arrive once, in order and
// intact, over unbroken connections. The gateways must drop nothing and count the messages, and the WAN bytes
// must be near the typical figure.
func (l *Lab) Compare(trials ...Trial) {
	t := l.T
	t.Helper()
	plain := make([]*Measurement, len(trials))
	l.SetDirectRoutes(true)
	for i := range trials {
		f := &trials[i]
		f.Subscribers = 50
		f.Rate = 20
		f.Length = 1500 * time.Millisecond
		plain[i] = l.RunTrial(*f, "plain")
	}
	l.SetDirectRoutes(false)

	gateways := l.Tunnel(TunnelOptions{Offload: true})
	defer WantNothingLost(t, gateways...)
	for i, f := range trials {
		f.Length = 4 * time.Second // One retransmission would dominate a shorter run.
		m := l.RunTrial(f, "sheaf")
		t.Logf("%v: %.1f times fewer bytes", f, plain[i].PerMessage()/m.PerMessage())
		WantCounted(t, gateways[1], f.Delivery, m.Received)
		WantCounted(t, gateways[0], f.Ack, m.Received)
		m.CompareWith(t, f.String(), plain[i], MedianSlack*f.Typical)
	}
}

// RunTrial runs a trial's fan-out and judges what arrived.
func (l *Lab) RunTrial(f Trial, over string) *Measurement {
	t := l.T
	t.Helper()
	m := l.FanOut(f.FanOut)
	m.Log(t, fmt.Sprintf("%v: %s", f, over))
	m.WantComplete(t, f.Subscribers)
	return m
}

// WantCounted checks that a gateway's status counts all sent messages. It allows 50 % more for the hosts'
// retransmissions.
func WantCounted(t *testing.T, g *Gateway, want TopicKey, sent int) {
	t.Helper()
	if want == (TopicKey{}) {
		return
	}
	counted, events := g.Counted(want)
	if counted < sent || counted > sent+sent/2 {
		t.Errorf("%s: the status counts %d messages %v, of %d: %+v", g.Name, counted, want, sent, events)
	}
}

// Counted returns the number of sent messages that match want, and all topic counters in the gateway's status.
func (g *Gateway) Counted(want TopicKey) (messages int, events []status.Event) {
	g.T.Helper()
	for _, lane := range g.MustStatus().Peers[0].Lanes {
		events = append(events, lane.Events...)
		for _, e := range lane.Events {
			if (TopicKey{e.Protocol, e.Message, e.Event}) == want {
				messages += int(e.Messages)
			}
		}
	}
	return messages, events
}
