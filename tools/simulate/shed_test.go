//go:build linux

package simulate

import (
	"log/slog"
	"math/rand/v2"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
)

// These tests end a hub's epochs for lack of memory, before and during large transfers.

// imageInterval leaves the link idle between two images, so that no other traffic can hide a standstill.
const imageInterval = 2 * minute

// imageAt returns when the nth image is published, counted from 1.
func imageAt(n int) time.Duration { return 5*sec + time.Duration(n)*imageInterval }

// addImages adds a device that gets or sends some large messages. The hub also expects a site that never connects.
func addImages(p *splitPlan, count int, d device) {
	d.name = "image"
	d.every = imageInterval
	d = steadyDevice(d, imageAt(count)+minute)
	d.keepalive = 30 * minute
	p.devices = append(p.devices, d)

	p.windows = defaultWindows
	p.exceedsMemory = true
	p.configure = func(s *site, c *engine.Config) {
		if s.isHub {
			absent := engine.Peer{Name: "unused", Fingerprint: engine.Fingerprints{s.w.keys[2].fingerprint}, Allowed: subnets(2)}
			c.Peers = append(c.Peers, absent)
		}
	}
}

// squeezeHub takes all memory from the hub for an instant, so that it frees what it can. It then sets the given limit.
func (w *world) squeezeHub(limit int64) {
	hub := w.sites[1].running()
	hub.SetMemoryLimit(1)
	hub.SetLiveMemory(0)
	hub.SetMemoryLimit(limit)
}

func TestTransfersSurviveFreedTables(t *testing.T) {
	const images = 4
	s := newSimulator(t)
	for _, seed := range seeds(t, 20) {
		r := rand.New(rand.NewPCG(seed, 1))
		link := newLink(oneOf(r, ms/5, 2*ms, 40*ms, 300*ms), oneOf[int](r, 2e6, 20e6, 200e6))
		link.Loss = oneOf(r, 0, 0, 0.02)
		limit := oneOf[int64](r, 0, 3<<20, 2<<20) // The two limits keep the tables small.

		p := &splitPlan{plan: scripted(seed, link), slack: 25 * sec}
		p.carriers = [][]string{{"quic"}, {"tls"}}[seed%2]
		p.profile = oneOf[config.Profile](r, "", "metered")
		addImages(p, images, device{down: r.IntN(4) > 0, qos: byte(r.IntN(2)), noise: 200e3})
		p.during = func(w *world) {
			longestPause := link.TransmissionTime(80e3) + 3*link.RTT() + oneOf(r, ms, 30*ms)
			for n := range images {
				w.sleepUntil(imageAt(n+1) - ms)
				for range 1 + r.IntN(4) {
					time.Sleep(time.Duration(r.Int64N(int64(longestPause))))
					w.squeezeHub(limit)
				}
			}
			w.sleepUntil(imageAt(images + 1))
			w.sites[1].running().SetMemoryLimit(0) // A transfer that stands still ends late instead of never.
		}

		epochs := s.check(t, p.build()).epochs
		t.Logf("seed %d: %d epochs, and the slowest image took %.1f s", seed, epochs, p.worst.Seconds())
		if epochs < 2 {
			t.Errorf("seed %d: no epoch has ended", seed)
		}
	}
}

// Only the site can open a lane, and an idle site sends nothing that would reveal the end of the last one.
func TestIdleSiteLearnsOfFreedTablesDespiteALoss(t *testing.T) {
	overBothTransports(t, newLink(50*ms, 20e6), func(t *testing.T, s *simulator, p *splitPlan) {
		freedAt := imageAt(2) - sec
		addImages(p, 2, device{down: true, noise: 200e3})
		p.profile = "metered"
		p.faults = []fault{{kindNamed("blackout-one-way"), freedAt - ms, 60 * ms, 1, 1}}
		p.slack = 5 * sec
		p.lossless = true
		p.during = func(w *world) {
			w.sleepUntil(freedAt)
			w.squeezeHub(0)
		}

		if o := s.check(t, p.build()); o.struck == 0 || o.epochs != 2 || p.worst > p.slack {
			t.Errorf("%d packets were lost in %d epochs, and the image took %v", o.struck, o.epochs, p.worst)
		}
	})
}

// Even with the smallest tables, the first frames of each epoch need more memory than the hub has.
func TestTransferPassesAnOverfullHub(t *testing.T) {
	overBothTransports(t, newLink(40*ms, 200e6), func(t *testing.T, s *simulator, p *splitPlan) {
		addImages(p, 1, device{down: true, noise: 200e3})
		p.slack = 30 * sec
		p.during = func(w *world) {
			hub := w.sites[1].running()
			w.sleepUntil(imageAt(1) - ms)
			hub.SetMemoryLimit(400 << 10)
			time.Sleep(minute)
			hub.SetMemoryLimit(0)
		}

		if o := s.check(t, p.build()); o.epochs < 5 || p.worst > p.slack {
			t.Errorf("the image took %v in %d epochs", p.worst, o.epochs)
		}
	})
}

func TestFreedTablesAreRoutine(t *testing.T) {
	overBothTransports(t, newLink(10*ms, 20e6), func(t *testing.T, s *simulator, p *splitPlan) {
		addImages(p, 1, device{down: true, noise: 2e6})
		p.slack = 10 * sec
		p.logged = func(s *site, r slog.Record) {
			if r.Message == "lane is unstable" {
				t.Errorf("the %s has logged %q", s.name, r.Message)
			}
		}
		p.during = func(w *world) {
			w.sleepUntil(imageAt(1))
			for range 50 {
				time.Sleep(50 * ms)
				w.squeezeHub(0)
			}
		}

		if o := s.check(t, p.build()); o.epochs < 4 {
			t.Errorf("only %d epochs", o.epochs)
		}
	})
}
