//go:build linux

package simulate

import (
	"testing"
	"time"

	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

// TestTargetTransfer downloads an image of 3 MB beside alarms in both directions. The baselines are
// live measurements, because gVisor's TCP is much slower than Linux's on these links.
func TestTargetTransfer(t *testing.T) {
	skipIfShort(t)
	const start, size = 20 * sec, 3e6
	near := sites.Profile{Name: "near-thin24", Link: sites.Link{Delay: 20 * ms, Rate: 4e6, Queue: 250e3}, Uplink: 24e3}
	s := newSimulator(t)
	for _, c := range []struct {
		profile sites.Profile
		class   tunnel.Class
		plain   float64 // plain is the seconds that Linux takes without a tunnel.
	}{
		{sites.Downloads[0], tunnel.ClassBulk, 46},
		{sites.Downloads[1], tunnel.ClassMessages, 9.7},
		{sites.Downloads[2], tunnel.ClassMessages, 14.7},
		{near, tunnel.ClassBulk, 14.7}, // This case uses the baseline of the high-latency link with the same uplink.
	} {
		t.Run(c.profile.Name, func(t *testing.T) {
			p := scripted(number(t, "SEED", 0), c.profile.Link)
			alarms := int((start + time.Duration(c.plain)*sec) / (250 * ms))
			p.uplinkRate, p.sessions = c.profile.Uplink, []session{
				{down: true, every: 250 * ms, messages: alarms},
				{topic: 1, every: 500 * ms, messages: alarms / 2},
				{topic: 2, class: c.class, down: true, every: start, messages: 1, noise: size},
			}
			var took, bytes float64
			var down, up sites.Result
			p.script = func(w *world) {
				w.sleepUntil(start - ms)
				before := read(w, &w.offered)
				w.await("all messages", time.Hour, w.sessionsEnded)
				took, bytes = w.deliveries(w.sessions[2:], 0, time.Hour).Quantile(1), float64(read(w, &w.offered)-before)
				end := start + time.Duration(min(took, c.plain)*float64(sec))
				down, up = w.deliveries(w.sessions[:1], start, end), w.deliveries(w.sessions[1:2], start, end)
			}
			s.check(t, p)
			atMost(t, "seconds", took, c.plain/sites.DownloadTarget)
			atMost(t, "link bytes per byte", bytes/size, 1.12) // On the QUIC stream it is at least 1.125.
			atMost(t, "median wait of alarms to the site", down.Quantile(0.5)-c.profile.Link.Delay.Seconds(), 0.1)
			atMost(t, "median wait of alarms from the site", up.Quantile(0.5)-c.profile.Link.Delay.Seconds(), 0.2)
		})
	}
}

// On the slowest links one chunk occupies the link for two seconds, and a round trip can be as long
// as the sender's first pause. Plain forwarding is simulated here too.
func TestTargetTransferOnSlowLinks(t *testing.T) {
	skipIfShort(t)
	const start, size = 200 * sec, 200e3
	s := newSimulator(t)
	for _, profile := range extremeLinks[:2] {
		t.Run(profile.Name, func(t *testing.T) {
			download := func(plain bool) (seconds, bytes float64) {
				p := scripted(number(t, "SEED", 0), profile.Link)
				p.plain, p.link.Loss = plain, 0.03
				p.sessions = []session{{class: tunnel.ClassBulk, down: true, every: start, messages: 1, noise: size}}
				p.script = func(w *world) {
					w.sleepUntil(start - ms)
					before := read(w, &w.offered)
					w.await("the download", time.Hour, w.sessionsEnded)
					seconds, bytes = w.deliveries(w.sessions, 0, time.Hour).Quantile(1), float64(read(w, &w.offered)-before)
				}
				s.check(t, p)
				return seconds, bytes
			}
			plain, _ := download(true)
			seconds, bytes := download(false)
			atMost(t, "seconds", seconds, plain/sites.DownloadTarget)
			atMost(t, "link bytes per byte", bytes/size, 1.5)
		})
	}
}

// A fault in the middle of a transfer keeps within the bounds that it has for light traffic, plus the
// time to repeat what was in flight.
func TestFaultDuringTransfer(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, name := range []string{"bursts", "reordering", "blackout", "blackout-one-way", "address-change", "udp-blocked", "datagrams-blocked", "datagrams-mangled", "restart"} {
		t.Run(name, func(t *testing.T) {
			for _, seed := range seeds(t, 2) {
				p, bound := scripted(seed, sites.Link{Delay: 25 * ms, Rate: 3e6, Queue: 100e3}), bounds[name][0]
				p.linuxHosts, p.wait = false, bound.wait+sec
				p.sessions = []session{{class: tunnel.ClassBulk, down: seed%2 == 0, every: 4 * sec, messages: 2, noise: 400e3}}
				p.faults = []fault{{kindNamed(name), 4500 * ms, 5 * sec, 0, 1}}
				o := s.check(t, p)
				t.Logf("standstill %v, %d epochs", o.waited.Round(ms), o.epochs)
				if o.epochs > bound.epochs {
					missTarget(t, "more than %d epochs", bound.epochs)
				}
			}
		})
	}
}
