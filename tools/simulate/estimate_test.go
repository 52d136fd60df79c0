//go:build linux

package simulate

import (
	"io"
	"math"
	"sync"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/tunnel"
)

// estimateRun is how long the devices of TestWithoutSheafIsTrue run.
const estimateRun = 2*minute + 30*sec

// estimateTolerance is the share by which the bytes without sheaf may be wrong.
const estimateTolerance = 0.15

// plainBytes runs devices until they have disconnected. Without gateways it returns the link's bytes,
// and otherwise what the site and the hub show as the bytes without sheaf.
func plainBytes(t *testing.T, s *simulator, p *plan, devices []device) (shown [2]float64) {
	p.ownBroker = true
	p.script = func(w *world) {
		listener := w.sites[1].hosts.listen(ports[tunnel.ClassMessages], func(io.Closer) {})
		defer listener.Close()
		go w.runBroker(listener)
		var running sync.WaitGroup
		for _, d := range devices {
			d.until = estimateRun
			running.Go(func() { w.runDevice(&d) })
		}
		running.Wait()
		time.Sleep(5 * sec)
		if p.plain {
			shown[0] = float64(read(w, &w.offered))
			return
		}
		for i, site := range w.sites {
			peer := site.status()
			shown[i] = float64(peer.Sent.Bytes + peer.Received.Bytes)
			var ofDevices uint64
			for _, d := range peer.Devices {
				ofDevices += d.Bytes
			}
			// Statements correct the total, but do not say which device the bytes belong to.
			if all := peer.Sent.Bytes + peer.Received.Bytes; math.Abs(float64(ofDevices)/float64(all)-1) > estimateTolerance {
				missTarget(t, "the %s shows %d bytes, and %d for its devices", siteNames[i], all, ofDevices)
			}
		}
	}
	s.check(t, p)
	return shown
}

// TestWithoutSheafIsTrue compares both gateways' figure with a run without gateways.
func TestWithoutSheafIsTrue(t *testing.T) {
	s := newSimulator(t)
	for name, devices := range map[string][]device{
		"PLC":         several(1, device{name: "plc", every: sec}),
		"display":     several(1, device{name: "display", every: sec, down: true, v6: true}),
		"QoS 1":       several(2, device{name: "valve", every: 2 * sec, qos: 1}),
		"idle":        several(30, device{name: "idle"}),
		"short lives": several(3, device{name: "sleeper", every: 20 * sec, qos: 1, lifetime: 30 * sec}),
	} {
		t.Run(name, func(t *testing.T) {
			if testing.Short() && name != "PLC" && name != "idle" {
				t.Skip("too slow for -short: make test-full")
			}
			direct := scripted(0, newLink(100*ms, 1e6))
			direct.plain = true
			want := plainBytes(t, s, direct, devices)[0]
			for _, mode := range []string{"packet", "split", "windows"} {
				p := scripted(0, newLink(100*ms, 1e6))
				if mode != "packet" {
					p.split = new(config.Split)
				}
				if mode == "windows" {
					must(p.split.Window.UnmarshalText([]byte("10s")))
					p.split.ConfirmWindow = p.split.Window
				}
				p.configure = func(_ *site, c *engine.Config) { c.Profile = config.ProfileMetered }
				for i, got := range plainBytes(t, s, p, devices) {
					t.Logf("%s, %s: %+.1f %%", mode, siteNames[i], 100*(got/want-1))
					if math.Abs(got/want-1) > estimateTolerance {
						missTarget(t, "%s: the %s shows %.0f bytes, and a plain run takes %.0f", mode, siteNames[i], got, want)
					}
				}
			}
		})
	}
}
