//go:build linux

package simulate

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"sheaf/internal/testbed/sites"
)

// telemetry returns the sessions of devices that each publish at an interval for the given time.
func telemetry(devices int, interval, length time.Duration) []session {
	return loadSessions(sites.MatrixLoad{Devices: devices, Interval: interval}, 0, length)
}

// extremeLinks are the corners of the supported range, and some points between them.
var extremeLinks = []sites.Profile{
	{Name: "4.8k-100ms", Link: newLink(100*ms, 4800)},
	{Name: "4.8k-10s", Link: newLink(10*sec, 4800)},
	{Name: "1M-100ms", Link: newLink(100*ms, 1e6)},
	{Name: "1M-2.6s", Link: newLink(2600*ms, 1e6)},
	{Name: "1M-10s", Link: newLink(10*sec, 1e6)},
}

// TestTargetConnect measures the time and the bytes that a connection takes without loss.
func TestTargetConnect(t *testing.T) {
	skipIfShort(t)
	s, seen := newSimulator(t), map[sites.Link]bool{}
	for _, profile := range slices.Concat(sites.Profiles, extremeLinks) {
		link := profile.Link
		link.Loss = 0
		if seen[link] {
			continue
		}
		seen[link] = true
		t.Run(profile.Name, func(t *testing.T) {
			timeLimit := 5*link.RTT() + link.TransmissionTime(15e3) + 2*sec
			for _, seed := range seeds(t, 1) {
				p := scripted(seed, link)
				p.script = func(w *world) {
					atMost(t, "seconds", w.awaitConnection().Seconds(), timeLimit.Seconds())
					time.Sleep(timeLimit + 10*sec) // Retransmissions and MTU probes that follow count too.
					atMost(t, "kB", float64(read(w, &w.offered))/1e3, link.SetupTarget()/1e3)
				}
				s.check(t, p)
			}
		})
	}
}

// staysConnected returns a script that waits for the connection, runs steps and then expects
// that all messages arrive without a new epoch.
func staysConnected(t *testing.T, steps func(*world)) func(*world) {
	return func(w *world) {
		t.Logf("seed %d, %v: connected after %v", w.plan.seed, w.plan.link, w.awaitConnection().Round(ms))
		epoch := w.epoch()
		steps(w)
		w.await("all messages", time.Hour, w.sessionsEnded)
		atMost(t, "reconnections", float64(w.epoch()-epoch), 0)
	}
}

// TestTargetRange runs telemetry over the extreme links with 10 % loss.
func TestTargetRange(t *testing.T) {
	s := newSimulator(t)
	for _, profile := range sample(3, extremeLinks) {
		t.Run(profile.Name, func(t *testing.T) {
			for _, seed := range seeds(t, 2) {
				p := scripted(seed, profile.Link)
				p.link.Loss, p.sessions = 0.1, telemetry(2, 20*sec, 20*minute)
				p.script = staysConnected(t, func(*world) {})
				s.check(t, p)
			}
		})
	}
}

// randomLink draws a link from the supported range. Rate and round trip are log-uniform.
func randomLink(r *rand.Rand) sites.Link {
	logUniform := func(low, high float64) float64 { return low * math.Pow(high/low, r.Float64()) }
	link := newLink(time.Duration(logUniform(10, 10e3))*ms, 100*int(logUniform(48, 100e3)))
	link.Jitter = link.Delay * time.Duration(r.IntN(4)) / 4
	link.Delay -= link.Jitter
	link.Loss = oneOf(r, 0, 0.1*r.Float64())
	return link
}

// TestTargetRandomLinks replaces the link with a random one several times, with and without
// an outage between them.
func TestTargetRandomLinks(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, seed := range seeds(t, 20) {
		r := rand.New(rand.NewPCG(seed, 0))
		p := scripted(seed, randomLink(r))
		p.broker, p.sessions = r.IntN(2), telemetry(2, 15*sec, 15*minute)
		p.script = staysConnected(t, func(w *world) {
			for range 4 {
				time.Sleep(between(r, minute, 4*minute))
				if r.IntN(2) == 0 {
					w.strike("blackout", 0, between(r, sec, minute))
				}
				w.setLink(randomLink(r))
			}
		})
		s.check(t, p)
	}
}

// TestTargetRisingDelay checks that a longer round trip is not mistaken for an outage or an
// MTU black hole, and that both gateways report it.
func TestTargetRisingDelay(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, rtt := range []time.Duration{1500 * ms, 4 * sec, 10 * sec} {
		for _, size := range []int{0, 2000} {
			t.Run(fmt.Sprintf("%v-%dB", rtt, size), func(t *testing.T) {
				for _, seed := range seeds(t, 1) {
					p := scripted(seed, newLink(50*ms, 1e6))
					p.sessions = []session{{every: 2 * sec, messages: 80, noise: size}}
					p.script = staysConnected(t, func(w *world) {
						time.Sleep(30 * sec)
						w.setLink(newLink(rtt, 1e6))
						time.Sleep(2 * minute)
						for _, site := range w.sites {
							atMost(t, "relative RTT error at the "+site.name, math.Abs(float64(site.status().RTT)/float64(rtt)-1), 0.5)
						}
					})
					s.check(t, p)
				}
			})
		}
	}
}

// TestTargetSmallMTU checks that traffic moves to TCP while the path MTU is too small for QUIC.
// The checks at the end of every simulation require the return to QUIC.
func TestTargetSmallMTU(t *testing.T) {
	skipIfShort(t)
	const mtu, length = 1200, 3 * minute
	s := newSimulator(t)
	for _, router := range []string{"icmp", "silent"} {
		smallMTU := &kind{name: "path-mtu-1200", packet: func(_ *fault, t *transit) bool {
			if router == "icmp" && t.size() > mtu {
				t.from.reportMTULocked(t, mtu)
			}
			return t.drop(t.size() > mtu)
		}}
		for _, at := range []time.Duration{0, 20 * sec} {
			t.Run(fmt.Sprint(router, "-from-", at), func(t *testing.T) {
				for _, seed := range seeds(t, 2) {
					p := scripted(seed, newLink(100*ms, 1e6))
					p.sessions = []session{{down: seed%2 == 0, every: 3 * sec, messages: 80, noise: 3000}}
					p.faults = []fault{{kind: smallMTU, at: at, length: length}}
					p.script = func(w *world) {
						w.sleepUntil(at + length - sec)
						if status := w.sites[0].status(); !status.Up || status.Carrier != "tls" {
							t.Errorf("up: %v, over %q; want tls", status.Up, status.Carrier)
						}
						w.sleepUntil(at + length)
						w.locked(func() { w.sites[0].uplink.knownMTU, w.sites[1].uplink.knownMTU = linkMTU, linkMTU })
						w.await("all messages", recoveryLimit, w.sessionsEnded)
						atMost(t, "longest delay in seconds", w.deliveries(w.sessions, 0, w.now()).Quantile(1), 30)
					}
					s.check(t, p)
				}
			})
		}
	}
}
