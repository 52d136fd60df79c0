package e2e

import (
	"fmt"
	"testing"
	"time"

	"sheaf/engine"
)

// Sparse traffic travels in thin datagrams. Those that a link loses, reorders or blocks are
// repeated on the stream, so that every message arrives once and no epoch ends.
func TestThinDatagrams(t *testing.T) {
	concurrently(t)
	const delay = 25 * time.Millisecond
	type counts = engine.DatagramStatus
	repaired := func(d counts) bool { return d.Losses > 0 && d.Repeated > 0 && d.Sent > d.Repeated }
	for _, c := range []struct {
		name string
		link wire
		want func(counts) bool // Traffic runs until the sum of both gateways' counters satisfies it.
	}{
		{"no loss", wire{Delay: delay}, func(d counts) bool { return d.Sent >= 100+2*d.Repeated }},
		{"1 % lost", wire{Delay: delay, Loss: 0.01}, repaired},
		{"5 % lost, late and twice each", wire{Delay: delay, Loss: 0.05, Late: 0.05, Twice: 0.05}, repaired},
		{"all dropped", wire{Delay: delay, NoThin: true}, func(d counts) bool { return d.Losses >= 4 && d.Repeated == d.Sent }},
	} {
		t.Run(c.name, func(t *testing.T) {
			sideBySide(t)
			l := newLab(t, 2)
			l.broker().mosquitto()
			removeRelay := l.countingRelay(c.link)
			gateways := l.tunnel(tunnelOptions{offload: true})
			run := l.check(traffic{protocol: "mqtt1"}, traffic{protocol: "mqtt2", subscribers: 1, every: time.Second, padding: 2000})
			defer run.close()
			time.Sleep(25 * time.Second)
			var sum counts
			eventually(t, 2*hangGuard, func() string {
				a, b := gateways[0].mustStatus().Peers[0].Datagrams, gateways[1].mustStatus().Peers[0].Datagrams
				sum = counts{Sent: a.Sent + b.Sent, Repeated: a.Repeated + b.Repeated, Losses: a.Losses + b.Losses}
				return missingUnless(c.want(sum), fmt.Sprintf("datagrams: %+v", sum))
			})
			t.Logf("datagrams: %+v", sum)
			run.finish()
			wantNothingLost(t, gateways...)
			seen := removeRelay().Thin
			if uint64(seen) < sum.Sent {
				t.Errorf("status counts %d datagrams, but only %d were on the link", sum.Sent, seen)
			}
			if c.link.NoThin {
				wantAtMost(t, "datagrams on a link that blocks them", float64(seen), 200)
			}
		})
	}
}
