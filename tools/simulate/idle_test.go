//go:build linux

package simulate

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

const (
	// liveness is the default time after which an idle gateway pings its peer.
	liveness = 8 * tunnel.DefaultKeepAlive
	// oneWay is the longest time that a packet takes without faults.
	oneWay = 100 * ms
)

// idle simulates two gateways without sessions, with the initiator behind a NAT. The script starts once
// they are connected, and the simulation ends when it returns.
func idle(t *testing.T, profile config.Profile, n nat, script func(*world)) {
	t.Helper()
	s := newSimulator(t)
	for _, seed := range seeds(t, 2) {
		p := steady(seed, "quic", "tls")
		p.sessions, p.wait, p.profile, p.nat = nil, time.Hour, profile, n
		p.link.Delay = []time.Duration{25 * ms, ms}[seed%2]
		p.script = func(w *world) {
			time.Sleep(connected)
			script(w)
		}
		s.check(t, p)
	}
}

// cutOff waits for d, and returns for how much of that time the NAT had no mapping to the initiator.
func (w *world) cutOff(d time.Duration) (sum time.Duration) {
	for end := w.now() + d; w.now() < end; time.Sleep(sec) {
		w.locked(func() {
			if n := &w.sites[0].uplink.nat; n.timeout > 0 && n.in(w.now(), w.sites[1].uplink.quicPort) == 0 {
				sum += sec
			}
		})
	}
	return sum
}

// TestIdleCost measures the bytes of an idle pair in its first ten minutes, and after it has learnt the
// NAT's timeout. The initiator must stay reachable while it learns.
func TestIdleCost(t *testing.T) {
	for _, c := range sample(6, []struct {
		profile      config.Profile
		timeout      time.Duration
		first, later float64 // These are in MB a day.
	}{
		{"default", 0, 0.25, 0.08},
		{"default", 30 * sec, 0.25, 0.19},
		{"default", 60 * sec, 0.25, 0.135},
		{"default", 120 * sec, 0.25, 0.11},
		{"default", 300 * sec, 0.25, 0.08},
		{"metered", 0, 0.12, 0.035},
		{"metered", 30 * sec, 0.2, 0.14},
		{"metered", 60 * sec, 0.12, 0.085},
		{"metered", 120 * sec, 0.12, 0.065},
		{"metered", 300 * sec, 0.12, 0.045},
	}) {
		t.Run(fmt.Sprint(c.profile, "-", c.timeout), func(t *testing.T) {
			idle(t, c.profile, nat{timeout: c.timeout}, func(w *world) {
				w.plan.unnoticed = true
				port := read(w, &w.sites[1].uplink.quicPort)
				first := w.megabytesPerDay(10 * minute)
				time.Sleep(time.Hour)
				keepalives := read(w, &w.keepalives)
				later := w.megabytesPerDay(2 * time.Hour)
				t.Logf("%.3f MB a day at first, %.3f later", first, later)
				if first > c.first || later > c.later {
					missTarget(t, "more than %v and %v", c.first, c.later)
				}
				if c.timeout == 0 && read(w, &w.keepalives) != keepalives {
					t.Errorf("%d keepalives on a path without state", read(w, &w.keepalives)-keepalives)
				}
				atMost(t, "seconds to reach the site", w.crossing(1).Seconds(), oneWay.Seconds())
				if read(w, &w.sites[1].uplink.quicPort) != port {
					t.Error("the NAT forgot the connection")
				}
			})
		})
	}
}

// The keepalive interval shrinks if a NAT's timeout becomes shorter, or is below the configured interval.
// That also works if the NAT keeps its ports.
func TestNATThatForgetsSooner(t *testing.T) {
	for _, c := range sample(3, []struct {
		profile       config.Profile
		before, after time.Duration
	}{{"default", 300 * sec, 30 * sec}, {"default", 20 * sec, 20 * sec}, {"metered", 20 * sec, 20 * sec}}) {
		for samePort, within := range map[bool]time.Duration{false: liveness + 10*sec, true: 25 * minute} {
			t.Run(fmt.Sprint(c.profile, "-", c.before, "-", samePort), func(t *testing.T) {
				idle(t, c.profile, nat{timeout: c.before, samePort: samePort}, func(w *world) {
					if c.before != c.after {
						time.Sleep(10 * minute)
						w.crossing(0)
						w.locked(func() { w.sites[0].uplink.nat.timeout = c.after })
					}
					first := w.cutOff(within)
					later := w.cutOff(time.Hour)
					cost := w.megabytesPerDay(time.Hour)
					t.Logf("cut off for %v, later for %v; then %.3f MB a day", first, later, cost)
					if first == 0 || later > 0 || cost > 0.25 {
						t.Fail()
					}
				})
			})
		}
	}
}

// Packets cross again after a fault that an idle pair with the longest keepalive interval has not noticed.
func TestFaultWhileIdle(t *testing.T) {
	skipIfShort(t)
	for _, c := range []struct {
		kind         string
		length       time.Duration
		from         int
		during, most time.Duration // Packets are sent from during after the fault's start, and must arrive within most.
	}{
		{"address-change", 0, 0, sec, 1500 * ms},
		{"address-change", 0, 1, sec, liveness + 3*sec},
		{"kill", sec, 0, 2 * sec, 3 * sec},
		{"kill", sec, 1, 2 * sec, 3 * sec},
		{"restart", sec, 1, 0, 4 * sec},
		{"blackout", minute, 0, 0, minute + recoveryTarget(50*ms, minute)},
		{"blackout", minute, 1, 0, minute + recoveryTarget(50*ms, minute)},
		{"udp-blocked", 5 * minute, 0, 0, 5 * sec},
		{"udp-blocked", 5 * minute, 1, 0, liveness + 5*sec},
	} {
		t.Run(fmt.Sprint(c.kind, "-from-", c.from), func(t *testing.T) {
			idle(t, "", nat{}, func(w *world) {
				time.Sleep(10 * minute)
				w.crossing(0)
				time.Sleep(sec)
				w.strike(c.kind, 1, c.length)
				time.Sleep(c.during)
				took := w.crossing(c.from)
				t.Log(took)
				if took > c.most {
					missTarget(t, "more than %v", c.most)
				}
			})
		})
	}
}

// Each end reports a vanished peer as down. It does so soon after sending a packet, or else after its idle
// ping.
func TestVanishedPeer(t *testing.T) {
	skipIfShort(t)
	for site := range 2 {
		for traffic, within := range map[bool]time.Duration{true: 2800 * ms, false: liveness + 40*sec} {
			t.Run(fmt.Sprint(site, "-", traffic), func(t *testing.T) {
				idle(t, "", nat{}, func(w *world) {
					time.Sleep(10 * minute)
					w.crossing(site)
					time.Sleep(sec)
					w.strike("blackout", 0, within+sec)
					s, begin := w.sites[site], w.now()
					if traffic {
						s.sendProbe()
					}
					w.watch(within, func() bool { return !s.status().Up })
					t.Log(w.now() - begin)
					if w.now()-begin >= within {
						missTarget(t, "not noticed within %v", within)
					}
					time.Sleep(within)
					w.crossing(site)
				})
			})
		}
	}
}

// No keepalives are sent while there is traffic.
func TestKeepaliveBesideTraffic(t *testing.T) {
	idle(t, "", nat{timeout: 30 * sec}, func(w *world) {
		before := read(w, &w.keepalives)
		random := rand.New(rand.NewPCG(1, 0))
		for range 100 {
			w.crossing(0)
			time.Sleep(between(random, 0, 20*sec))
		}
		if read(w, &w.keepalives) > before {
			t.Errorf("%d keepalives", read(w, &w.keepalives)-before)
		}
	})
}
