//go:build linux

package e2e

import (
	"fmt"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/engine/status"
)

// Sparse traffic travels in thin datagrams. Those that a link loses, reorders or blocks are
// sent again, so that every message arrives once and no epoch ends.
func TestThinDatagrams(t *testing.T) {
	lab.ParallelUnlimited(t)
	const delay = 25 * time.Millisecond
	type counts = status.Datagrams
	repaired := func(d counts) bool { return d.Losses > 0 && d.Repeated > 0 && d.Sent > d.Repeated }
	for _, c := range []struct {
		name string
		link lab.Link
		want func(counts) bool // Traffic runs until the sum of both gateways' counters satisfies it.
	}{
		{"no loss", lab.Link{Delay: delay}, func(d counts) bool { return d.Sent >= 100+2*d.Repeated }},
		{"1 % lost", lab.Link{Delay: delay, Loss: 0.01}, repaired},
		{"5 % lost, late and twice each", lab.Link{Delay: delay, Loss: 0.05, Late: 0.05, Twice: 0.05}, repaired},
		{"all dropped", lab.Link{Delay: delay, NoThin: true}, func(d counts) bool { return d.Losses >= 4 && d.Repeated == d.Sent }},
	} {
		t.Run(c.name, func(t *testing.T) {
			lab.Parallel(t)
			l := lab.New(t, 2)
			l.Broker().StartMosquitto()
			removeRelay := l.CountingRelay(c.link)
			gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
			run := startChecked(l, traffic{protocol: "mqtt1"}, traffic{protocol: "mqtt2", subscribers: 1, every: time.Second, padding: 2000})
			defer run.close()
			time.Sleep(25 * time.Second)
			var sum counts
			lab.Eventually(t, 2*lab.HangGuard, func() string {
				a, b := gateways[0].MustStatus().Peers[0].Datagrams, gateways[1].MustStatus().Peers[0].Datagrams
				sum = counts{Sent: a.Sent + b.Sent, Repeated: a.Repeated + b.Repeated, Losses: a.Losses + b.Losses}
				return lab.MissingUnless(c.want(sum), fmt.Sprintf("datagrams: %+v", sum))
			})
			t.Logf("datagrams: %+v", sum)
			run.finish()
			lab.WantNothingLost(t, gateways...)
			seen := removeRelay().Thin
			if uint64(seen) < sum.Sent {
				t.Errorf("status counts %d datagrams, but only %d were on the link", sum.Sent, seen)
			}
			if c.link.NoThin {
				lab.WantAtMost(t, "datagrams on a link that blocks them", float64(seen), 200)
			}
		})
	}
}
