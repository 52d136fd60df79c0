//go:build linux

package e2e

import (
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/check"
)

// One hub serves a fan-out to three sites.
func TestSites(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 4)
	l.Broker().StartMosquitto()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue})
	defer lab.WantNothingLost(t, gateways...)
	sites := []*lab.Site{l.Sites[0], l.Sites[2], l.Sites[3]}
	for _, a := range sites { // The sites have no routes to each other.
		for _, b := range sites {
			if a != b {
				a.LAN.Ping(false, "-c", "1", b.Host4.String())
			}
		}
	}
	lab.WantBytes(t, "fan-out to 150", fanOutTo(l, sites, 50), 0, lab.MedianSlack*3.5)
}

// fanOutTo runs a fan-out to some subscribers of each site, and returns the bytes
// at the broker's gateway for each message delivered. The publisher is a client of
// the last site.
func fanOutTo(l *lab.Lab, sites []*lab.Site, each int) float64 {
	t := l.T
	t.Helper()
	var subs []*lab.RoleProcess
	for _, s := range sites {
		subs = append(subs, s.LAN.StartRole("subscribe", lab.Subscribers{Broker: l.BrokerAddress(), First: s.Host4, Count: each, Topic: "plant/line-3/state"}))
	}
	last := sites[len(sites)-1]
	pub := last.LAN.StartRole("publish", lab.Publisher{
		Broker: l.BrokerAddress(), From: last.Host(each), Topic: "plant/line-3/state", Rate: 20, For: 5 * time.Second,
	})
	sent0, got0 := l.Broker().WANCounters()
	var p check.Log
	pub.Wait(&p)
	for _, h := range subs {
		h.AwaitDeliveries(p)
	}
	time.Sleep(500 * time.Millisecond)
	sent1, got1 := l.Broker().WANCounters()
	delivered := 0
	for i, h := range subs {
		m := &lab.Measurement{Report: h.Deliveries(p)}
		t.Logf("site %d: %v", sites[i].Number, m.Latency)
		m.WantComplete(t, each)
		delivered += m.Received
	}
	return float64(sent1.Sub(sent0).Bytes+got1.Sub(got0).Bytes) / float64(delivered)
}

// A gateway's memory stays within its limit with 10,000 open connections.
func TestManyConnections(t *testing.T) {
	l := lab.New(t, 2)
	l.Broker().StartMosquitto()
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue})
	a := connections{Broker: l.BrokerAddress(), First: l.Clients().Host(256), Sources: 1000, Count: 10_000}
	h := l.Clients().LAN.StartRole("connect", a)
	const most = 78.0 // MiB; 60 is typical, of which 26 to 32 are the program file.
	for _, g := range gateways {
		mb := float64(g.Memory()) / (1 << 20)
		t.Logf("%s: %.1f MB resident of %.1f", g.Site.Router.Name, mb, most)
		if mb > most {
			t.Errorf("%s: %.1f MB resident, more than %.1f", g.Name, mb, most)
		}
	}
	f := lab.FanOut{Subscribers: 20, Rate: 20, Length: 2 * time.Second}
	m := l.FanOut(f) // The idle connections must not block other clients.
	m.WantComplete(t, f.Subscribers)
	var c connected
	h.Finish(&c)
	t.Logf("%d connections in %v; %v beside them", c.Open, c.Took.Round(10*time.Millisecond), m.Latency)
	if c.Open != a.Count || c.Lost > 0 {
		t.Errorf("%d of %d connections open, %d lost", c.Open, a.Count, c.Lost)
	}
	lab.WantNothingLost(t, gateways...)
}
