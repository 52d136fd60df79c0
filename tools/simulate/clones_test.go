//go:build linux

package simulate

import (
	"fmt"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/status"
)

// TestTargetClones runs two gateways with the site's key, and measures what both cost together
// on the first day. The second and third hour stand for the rest of it.
func TestTargetClones(t *testing.T) {
	s := newSimulator(t)
	for _, transport := range sample(2, []string{"quic", "tls"}) {
		for _, profile := range []config.Profile{"default", "metered"} {
			t.Run(fmt.Sprint(transport, "/", profile), func(t *testing.T) {
				p := scripted(0, newLink(100*ms, 1e6))
				p.profile, p.useDNS, p.carriers = profile, true, []string{transport}
				p.script = func(w *world) {
					site := w.sites[0]
					w.awaitConnection()
					alone := w.megabytesPerDay(time.Hour)
					original := read(w, &site.process)
					site.start()
					first, later := w.megabytesPerDay(time.Hour), w.megabytesPerDay(2*time.Hour)
					t.Logf("the site alone costs %.2f MB a day", alone)
					atMost(t, "extra MB a day", (first+23*later)/24-alone, 1)
					if hub := w.sites[1].status(); !hub.Up || len(hub.Symptoms.Clones) != 2 {
						t.Errorf("at the hub, up is %v and the clones are %q", hub.Up, hub.Symptoms.Clones)
					}
					if clone := read(w, &site.process); !site.status().Up {
						w.locked(func() { site.process, original = original, clone })
					}
					if waiting := original.gateway.Status().Peers[0]; waiting.Cause != status.CauseReplaced {
						t.Errorf("the gateway that waits reports %q: %s", waiting.Cause, waiting.Error)
					}
					site.stop(true)
					w.locked(func() { site.process = original })
					atMost(t, "minutes until the other one takes over", w.awaitConnection().Minutes(), 26)
					time.Sleep(30 * minute)
					if w.sites[1].status().Symptoms.Clones != nil {
						t.Error("the hub still reports clones")
					}
				}
				s.check(t, p)
			})
		}
	}
}

// The connected gateway crashes just before the other one asks again, when the hub has not yet
// missed a keepalive. The other one must not be told to wait for a connection that is dead.
func TestTargetCloneFindsDeadHolder(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, transport := range []string{"quic", "tls"} {
		for _, lead := range []time.Duration{10 * sec, minute} {
			t.Run(fmt.Sprint(transport, "/", lead), func(t *testing.T) {
				p := scripted(0, newLink(100*ms, 1e6))
				p.profile, p.carriers = "metered", []string{transport}
				p.script = func(w *world) {
					site := w.sites[0]
					w.awaitConnection()
					waiter := read(w, &site.process)
					site.start()
					time.Sleep(time.Hour)
					if clone := read(w, &site.process); !site.status().Up {
						w.locked(func() { site.process, waiter = waiter, clone })
					}
					untilAttempt := func() time.Duration { return time.Until(waiter.gateway.Status().Peers[0].NextAttempt) }
					for untilAttempt() < lead {
						time.Sleep(lead)
					}
					time.Sleep(untilAttempt() - lead)
					w.strike("blackout", 0, 100*ms) // The hub misses the kernel's resets.
					site.stop(true)
					w.locked(func() { site.process = waiter })
					// The first takeovers may have marked a lane as unstable. It then carries packets before it counts as up.
					took := w.await("the takeover", 3*recoveryLimit, func() bool { return site.status().Carrier != "" })
					took += w.crossing(0)
					atMost(t, "seconds from its attempt until the other one takes over", (took - lead).Seconds(), 10)
					w.awaitConnection()
				}
				s.check(t, p)
			})
		}
	}
}

// The hub still holds the old connection each time, and must not take the new process for a clone.
func TestTargetCrashLoop(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, transport := range []string{"quic", "tls"} {
		p := scripted(0, newLink(100*ms, 1e6))
		p.carriers = []string{transport}
		p.script = func(w *world) {
			w.awaitConnection()
			var slowest time.Duration
			for range 12 {
				w.strike("blackout", 0, 100*ms) // The hub misses the kernel's resets.
				w.sites[0].stop(true)
				time.Sleep(200 * ms)
				w.sites[0].start()
				slowest = max(slowest, w.awaitConnection())
				time.Sleep(5 * sec)
			}
			atMost(t, "seconds to connect over "+transport, slowest.Seconds(), 2)
		}
		s.check(t, p)
	}
}

// A replacement starts before the old gateway stops. The overlaps end at different points of its pause.
func TestTargetOverlappingReplacement(t *testing.T) {
	s := newSimulator(t)
	for _, transport := range []string{"quic", "tls"} {
		for _, overlap := range []time.Duration{minute, 195 * sec, 200 * sec} {
			p := scripted(0, newLink(100*ms, 1e6))
			p.profile = "metered"
			p.carriers = []string{transport}
			p.script = func(w *world) {
				site := w.sites[0]
				w.awaitConnection()
				old := read(w, &site.process)
				site.start()
				replacement := read(w, &site.process)
				time.Sleep(overlap)

				w.locked(func() { site.process = old })
				if !site.status().Up {
					t.Errorf("over %s, the old gateway is down after %v, want it to keep the tunnel", transport, overlap)
				}
				site.stop(false)
				w.locked(func() { site.process = replacement })
				took := w.await("the takeover", 3*recoveryLimit, func() bool { return site.status().Carrier != "" })
				atMost(t, "seconds until the replacement connects over "+transport, took.Seconds(), 15)
				w.awaitConnection()
			}
			s.check(t, p)
		}
	}
}

// On the worst link that sheaf is designed for, a displaced original usually needs more than a minute to connect again.
// A long run of losses can still make it look like a gateway that had failed.
func TestTargetDistantOriginalKeepsTheTunnel(t *testing.T) {
	skipIfShort(t)
	const runs = 5
	s := newSimulator(t)
	kept := 0
	for seed := range uint64(runs) {
		p := scripted(seed, newLink(10*sec, 4800))
		p.link.Loss = 0.1
		p.profile = "metered"
		p.carriers = []string{"quic"}
		p.script = func(w *world) {
			site := w.sites[0]
			w.awaitConnection()
			time.Sleep(40 * minute)
			holder := read(w, &site.process)
			site.start()
			time.Sleep(30 * minute)

			if holder.gateway.Status().Peers[0].Cause != status.CauseReplaced {
				kept++
			} else {
				w.locked(func() { site.process, holder = holder, site.process })
			}
			site.stop(false)
			w.locked(func() { site.process = holder })
			w.awaitConnection()
		}
		s.check(t, p)
	}
	if kept < runs-1 {
		t.Errorf("the original keeps the tunnel in %d of %d runs, want at least %d", kept, runs, runs-1)
	}
}
