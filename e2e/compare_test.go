package e2e

import (
	"fmt"
	"testing"
	"time"

	"sheaf/engine"
)

// A trial is a fan-out with its expected results through the tunnel.
type trial struct {
	fanout
	delivery tally   // delivery selects the status counter for deliveries. The zero value skips the check.
	answer   tally   // answer does the same for their acknowledgements.
	typical  float64 // The typical WAN bytes per delivered message.
}

// A tally is the key of a message counter in the status.
type tally struct{ protocol, message, event string }

func (f trial) String() string {
	s := f.protocol
	if f.qos > 0 {
		s += ", acknowledged"
	}
	if f.far {
		return s + ", published beside the clients"
	}
	return s + ", published beside the broker"
}

// compare runs fan-outs without the tunnel and then through it. Every message must arrive once, in order and
// intact, over unbroken connections. The gateways must drop nothing and count the messages, and the WAN bytes
// must be near the typical figure.
func (l *lab) compare(trials ...trial) {
	t := l.t
	t.Helper()
	plain := make([]*measurement, len(trials))
	l.plainRoutes(true)
	for i := range trials {
		f := &trials[i]
		f.subscribers, f.rate, f.length = 50, 20, 1500*time.Millisecond
		plain[i] = l.try(*f, "plain")
	}
	l.plainRoutes(false)

	gateways := l.tunnel(tunnelOptions{offload: true})
	defer wantNothingLost(t, gateways...)
	for i, f := range trials {
		f.length = 4 * time.Second // One retransmission would dominate a shorter run.
		m := l.try(f, "sheaf")
		t.Logf("%v: %.1f times fewer bytes", f, plain[i].perMessage()/m.perMessage())
		wantTold(t, gateways[1], f.delivery, m.Received)
		wantTold(t, gateways[0], f.answer, m.Received)
		m.compareWith(t, f.String(), plain[i], medianSlack*f.typical)
	}
}

// try runs a trial's fan-out and judges what arrived.
func (l *lab) try(f trial, over string) *measurement {
	t := l.t
	t.Helper()
	m := l.fanOut(f.fanout)
	m.report(t, fmt.Sprintf("%v: %s", f, over))
	m.wantComplete(t, f.subscribers)
	return m
}

// wantTold checks that a gateway's status counts all sent messages. It allows 50 % more for the hosts'
// retransmissions.
func wantTold(t *testing.T, g *gateway, want tally, sent int) {
	t.Helper()
	if want == (tally{}) {
		return
	}
	told, events := g.told(want)
	if told < sent || told > sent+sent/2 {
		t.Errorf("%s: status tells of %d messages %v, of %d: %+v", g.name, told, want, sent, events)
	}
}

// told returns the number of sent messages that match want, and all topic counters in the gateway's status.
func (g *gateway) told(want tally) (messages int, events []engine.EventStatus) {
	g.t.Helper()
	for _, lane := range g.mustStatus().Peers[0].Lanes {
		events = append(events, lane.Events...)
		for _, e := range lane.Events {
			if (tally{e.Protocol, e.Message, e.Event}) == want {
				messages += int(e.Messages)
			}
		}
	}
	return messages, events
}
