//go:build linux

package simulate

import (
	"fmt"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

// recoveryTarget returns how soon waiting traffic must move after an outage.
func recoveryTarget(rtt, outage time.Duration) time.Duration {
	return 2*rtt + min(max(2*sec, outage/10), 30*sec)
}

// TestTargetOutage checks that the connection survives an outage, and measures the time and
// the bytes of the recovery while hosts at one end keep sending.
func TestTargetOutage(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, profile := range []sites.Profile{
		{Name: "100ms", Link: newLink(100*ms, 1e6)},
		{Name: "nat", Link: newLink(100*ms, 1e6), NATTimeout: 30 * sec},
		{Name: "iridium", Link: newLink(1500*ms, 22e3)},
	} {
		for _, length := range []time.Duration{5 * sec, 20 * sec, 2 * minute, 10 * minute} {
			for sender, name := range siteNames {
				t.Run(fmt.Sprint(profile.Name, "/", length, "/from-", name), func(t *testing.T) {
					for _, seed := range seeds(t, 1) {
						p := scripted(seed, profile.Link)
						p.nat.timeout = profile.NATTimeout
						p.script = staysConnected(t, func(w *world) { measureOutage(t, w.sites[sender], length) })
						s.check(t, p)
					}
				})
			}
		}
	}
}

func measureOutage(t *testing.T, sender *site, length time.Duration) {
	w := sender.w
	overhead := func() int { return read(w, &w.offered) - int(sender.other().status().Received.BytesFrames) }
	stop := sender.sendProbes(sec)
	time.Sleep(minute + 300*ms)
	w.strike("blackout", 0, length)
	time.Sleep(length)
	before := overhead()
	atMost(t, "seconds to recover", sender.awaitDelivery().Seconds(), recoveryTarget(w.plan.link.RTT(), length).Seconds())
	stop()
	time.Sleep(20 * sec)
	atMost(t, "extra bytes", float64(overhead()-before), 1000)
}

// TestTargetInterruptedTransfer checks the recovery from an outage that begins while a transfer
// fills the congestion window.
func TestTargetInterruptedTransfer(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, length := range []time.Duration{5 * sec, 20 * sec, 2 * minute, 10 * minute} {
		for sender, name := range siteNames {
			t.Run(fmt.Sprint(length, "/from-", name), func(t *testing.T) {
				for _, seed := range seeds(t, 2) {
					p := scripted(seed, newLink(100*ms, 256e3))
					p.linuxHosts = false // These hosts retransmit for longer than the longest outage.
					p.sessions = []session{{class: tunnel.Class(seed % 2), down: sender == 1, every: 5 * sec, messages: 1, noise: 250e3}}
					p.script = staysConnected(t, func(w *world) {
						w.sleepUntil(10 * sec)
						w.strike("blackout", 0, length)
						time.Sleep(length)
						atMost(t, "seconds to recover", w.sites[sender].awaitDelivery().Seconds(), recoveryTarget(p.link.RTT(), length).Seconds())
					})
					s.check(t, p)
				}
			})
		}
	}
}

// TestTargetHubAway measures the cost of the first day on which the hub is unusable while the
// site's hosts keep sending. The second and third hour stand for the rest of the day.
func TestTargetHubAway(t *testing.T) {
	skipIfShort(t)
	const length = 3 * time.Hour
	s := newSimulator(t)
	for _, cause := range []string{"unreachable", "stopped", "refuses"} {
		for _, profile := range []config.Profile{"default", "metered"} {
			t.Run(fmt.Sprint(cause, "/", profile), func(t *testing.T) {
				target := 1.0
				if profile == "metered" || cause == "refuses" {
					target = 0.3
				}
				p := scripted(0, newLink(100*ms, 1e6))
				p.profile, p.useDNS, p.nat.timeout = profile, true, 30*sec
				p.script = func(w *world) {
					w.awaitConnection()
					defer w.sites[0].sendProbes(5 * sec)()
					switch cause {
					case "unreachable":
						w.strike("kill", 1, length)
						w.strike("blackout", 1, length)
					case "stopped":
						w.strike("restart", 1, length)
					case "refuses":
						w.sites[1].setRevoked(true)
					}
					first, later := w.megabytesPerDay(time.Hour), w.megabytesPerDay(length-time.Hour-sec)
					atMost(t, "MB a day", (first+23*later)/24, target)
					if cause == "refuses" {
						w.sites[1].setRevoked(false)
					}
					t.Logf("traffic resumed after %v", w.sites[0].awaitDelivery().Round(sec))
				}
				s.check(t, p)
			})
		}
	}
}

// setRevoked restarts the gateway without its peer's key, or with it.
func (s *site) setRevoked(revoked bool) {
	s.stop(false)
	s.revoked = revoked
	s.start()
}

// TestTargetHubRestart measures how soon a restarted hub reaches a site that has nothing to send.
func TestTargetHubRestart(t *testing.T) {
	s := newSimulator(t)
	for _, kind := range []string{"kill", "restart"} {
		for _, natTimeout := range []time.Duration{0, 30 * sec} {
			for _, downtime := range []time.Duration{sec, minute} {
				t.Run(fmt.Sprint(kind, "/nat-", natTimeout, "/down-", downtime), func(t *testing.T) {
					for _, seed := range seeds(t, 1) {
						p := scripted(seed, newLink(100*ms, 1e6))
						p.nat.timeout = natTimeout
						p.script = func(w *world) {
							time.Sleep(15*minute + time.Duration(seed)*7*sec)
							w.sites[1].stop(kind == "kill")
							time.Sleep(downtime)
							w.sites[1].start()
							atMost(t, "seconds", w.crossing(1).Seconds(), 5)
						}
						s.check(t, p)
					}
				})
			}
		}
	}
}

// TestTargetSilentDNS checks that a site returns to the hub's last address while DNS is down.
func TestTargetSilentDNS(t *testing.T) {
	s := newSimulator(t)
	for _, kind := range []string{"blackout", "kill"} {
		t.Run(kind, func(t *testing.T) {
			p := scripted(0, newLink(100*ms, 1e6))
			p.useDNS = true
			p.script = func(w *world) {
				defer w.sites[0].sendProbes(sec)()
				time.Sleep(minute)
				w.locked(func() { w.dnsSilent = true })
				w.strike(kind, 1, 6*sec)
				time.Sleep(6 * sec)
				atMost(t, "seconds", w.sites[0].awaitDelivery().Seconds(), 5)
			}
			s.check(t, p)
		})
	}
}
