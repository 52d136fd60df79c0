//go:build linux

package simulate

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/testbed/sites"
	"sheaf/tunnel"
)

// warmup is the time in which gateways and clients connect. Publishing starts halfway through it.
const warmup = 2 * minute

// loadSessions returns the sessions of a load that publishes from start until just after end.
func loadSessions(load sites.MatrixLoad, start, end time.Duration) []session {
	r := rand.New(rand.NewPCG(1, 0))
	sessions := make([]session, load.Devices)
	for i := range sessions {
		s := session{down: load.Commands, offset: start, every: load.Interval, messages: int((end-start)/load.Interval) + 1}
		if !load.Commands {
			s.topic = i
			s.offset += between(r, 0, load.Interval)
		}
		sessions[i] = s
	}
	return sessions
}

// deliveries returns the latencies of the sessions' messages that were due between from and to.
func (w *world) deliveries(sessions []session, from, to time.Duration) (r sites.Result) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, s := range sessions {
		for i := range s.messages {
			if s.due(i) < from || s.due(i) >= to {
				continue
			}
			r.Expected++
			if i < len(s.latencies) {
				r.Latencies = append(r.Latencies, s.latencies[i])
			}
		}
	}
	return r
}

// A cell is one measurement of a load on a profile.
type cell struct {
	profile  sites.Profile
	load     sites.MatrixLoad
	duration time.Duration
	plain    bool
	config   config.Profile
}

func (s *simulator) measure(t *testing.T, c cell) (r sites.Result) {
	t.Helper()
	p, end := scripted(number(t, "SEED", 0), c.profile.Link), warmup+c.duration
	p.plain, p.profile, p.nat.timeout = c.plain, c.config, c.profile.NATTimeout
	p.sessions = loadSessions(c.load, warmup-min(warmup/2, 60*c.load.Interval), end)
	for _, at := range c.profile.Outages(warmup, end) {
		p.faults = append(p.faults, fault{kind: kindNamed("blackout"), at: at, length: c.profile.Outage})
	}
	p.script = func(w *world) {
		w.sleepUntil(warmup - ms)
		before, downloaded := read(w, &w.carried), 0
		if c.profile.Download {
			downloaded = w.download(c.duration)
		}
		w.sleepUntil(end - ms)
		after := read(w, &w.carried)
		w.await("all messages", time.Hour, w.sessionsEnded)
		r = w.deliveries(w.sessions, warmup, end)
		r.WarmupBytes, r.Bytes, r.Duration, r.Downloaded = before, after-before, c.duration, downloaded
	}
	s.check(t, p)
	return r
}

// TestTargetMatrix compares sheaf with plain forwarding for every profile and load. A cell lasts
// for MESSAGES deliveries. A download is expensive to simulate, so it limits the cell's duration.
func TestTargetMatrix(t *testing.T) {
	skipIfShort(t)
	s, messages := newSimulator(t), time.Duration(number(t, "MESSAGES", 300))
	for _, profile := range sites.Profiles {
		for _, load := range sites.MatrixLoads {
			t.Run(profile.Name+"/"+load.Name, func(t *testing.T) {
				duration := messages * min(load.Interval/time.Duration(load.Devices), 12*sec)
				if profile.Download {
					duration = min(duration, messages*sec/2)
				}
				duration = max(duration.Round(minute), minute)
				plain := s.measure(t, cell{profile: profile, load: load, duration: duration, plain: true})
				sheaf := s.measure(t, cell{profile: profile, load: load, duration: duration})
				t.Logf("plain / sheaf: %d messages, p50 %.3f / %.3f s, p99 %.3f / %.3f s, %.0f / %.0f kB an hour",
					sheaf.Expected, plain.Quantile(0.5), sheaf.Quantile(0.5), plain.Quantile(0.99), sheaf.Quantile(0.99),
					plain.BytesPerHour()/1e3, sheaf.BytesPerHour()/1e3)
				lower, target := sites.CompareP99(profile.Link, load, plain, sheaf)
				atMost(t, "p99 seconds, lower bound", lower, target)
				if profile.Download {
					t.Logf("downloaded %d / %d kB", plain.Downloaded/1e3, sheaf.Downloaded/1e3)
					return // The download determines the bytes.
				}
				budget := plain.BytesPerHour()
				if load.Sparse() {
					budget += s.measure(t, cell{profile: profile, duration: time.Hour}).BytesPerHour()
				}
				atMost(t, "bytes relative to budget", sheaf.BytesPerHour()/budget, 1)
			})
		}
	}
}

// TestTargetAlarms measures the latency of small messages while large ones fill the link.
func TestTargetAlarms(t *testing.T) {
	skipIfShort(t)
	const start, end = 20 * sec, 80 * sec
	s, link := newSimulator(t), sites.Link{Delay: 40 * ms, Rate: 256e3, Queue: 6400}
	for _, c := range []struct {
		name      string
		link      sites.Link
		class     tunnel.Class
		transfers int
		down      bool
	}{
		{"mqtt-down", link, tunnel.ClassMessages, 1, true},
		{"mqtt-up", link, tunnel.ClassMessages, 1, false},
		{"mqtt-down-4", link, tunnel.ClassMessages, 4, true},
		{"bulk-down", link, tunnel.ClassBulk, 1, true},
		{"mqtt-down-64k", newLink(200*ms, 64e3), tunnel.ClassMessages, 1, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			measure := func(plain bool) (r sites.Result) {
				p := scripted(0, c.link)
				p.plain, p.sessions = plain, []session{{down: c.down, every: 500 * ms, messages: int(end / (500 * ms))}}
				size := c.link.Rate / 8 * int((end-start)/sec) / c.transfers
				for i := range c.transfers {
					p.sessions = append(p.sessions, session{class: c.class, down: c.down, topic: 1 + i, every: start, messages: 1, noise: size})
				}
				p.script = func(w *world) {
					w.await("all messages", time.Hour, w.sessionsEnded)
					t.Logf("plain: %v, the transfer took %.1f s", plain, w.deliveries(w.sessions[1:], 0, end).Quantile(1))
					r = w.deliveries(w.sessions[:1], start, end)
				}
				s.check(t, p)
				return r
			}
			plain, sheaf := measure(true), measure(false)
			atMost(t, "median seconds", sheaf.Quantile(0.5), plain.Quantile(0.5)+0.1)
			atMost(t, "p99 seconds", sheaf.Quantile(0.99), plain.Quantile(0.99)+0.1)
		})
	}
}

// TestTargetMetered checks that the metered profile costs no more than the default one, and
// that a NAT never delays a command.
func TestTargetMetered(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	rare := sites.MatrixLoad{Name: "rare-cmd", Devices: 1, Interval: 217 * sec, Commands: true}
	for _, natTimeout := range []time.Duration{0, 30 * sec} {
		for _, load := range append([]sites.MatrixLoad{rare}, sites.MatrixLoads...) {
			t.Run(fmt.Sprint("nat-", natTimeout, "/", load.Name), func(t *testing.T) {
				c := cell{profile: sites.Profile{Link: newLink(200*ms, 300e3), NATTimeout: natTimeout}, load: load, duration: 2 * minute}
				if load.Sparse() {
					c.duration = time.Hour
				} else if load.Commands {
					// The devices answer a fan-out at the same instant, so scheduling decides whether
					// that takes one frame or two. Only many fan-outs average this out.
					c.duration = 2000 * load.Interval
				}
				standard := s.measure(t, c)
				c.config = "metered"
				metered := s.measure(t, c)
				atMost(t, "bytes relative to default", metered.BytesPerHour()/standard.BytesPerHour(), 1)
				atMost(t, "longest delay in seconds", metered.Quantile(1), 1)
			})
		}
	}
}

// TestTargetFastLink holds the bytes per delivery on a fast link within 5 % of their measured figures.
func TestTargetFastLink(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, c := range []struct {
		load     sites.MatrixLoad
		released float64
	}{
		{sites.MatrixLoad{Name: "fan-out", Devices: 50, Interval: 100 * ms, Commands: true}, 4.02},
		{sites.MatrixLoad{Name: "telemetry", Devices: 40, Interval: 2 * sec}, 101.4},
	} {
		t.Run(c.load.Name, func(t *testing.T) {
			r := s.measure(t, cell{profile: sites.Profile{Link: newLink(20*ms, 100e6)}, load: c.load, duration: 50 * c.load.Interval})
			atMost(t, "bytes per delivery", float64(r.Bytes)/float64(r.Expected), 1.05*c.released)
		})
	}
}
