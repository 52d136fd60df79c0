//go:build linux

package simulate

import (
	"slices"
	"testing"
	"time"

	"sheaf/internal/testbed/sites"
)

// siteDevices returns devices of every kind, which run for 50 units of time from begin.
func siteDevices(begin, unit time.Duration) []device {
	devices := []device{
		{name: "meter", every: 7 * unit / 10, ending: disconnects},
		{name: "valve", qos: 1, every: 13 * unit / 10, v6: true, ending: goesSilent},
		{name: "alarm", topic: urgentTopic, every: 9 * unit, ending: resets},
		{name: "idle", ending: disconnects},
		{name: "display", down: true, every: 2 * unit, ending: goesSilent},
		{name: "actuator", down: true, qos: 1, every: 3 * unit, lifetime: 16 * unit, ending: disconnects},
		{name: "roamer", every: unit, lifetime: 7 * unit, ending: disconnects},
		{name: "sleeper", noWill: true, every: 2 * unit, lifetime: 5 * unit, ending: disconnects},
		{name: "crasher", every: unit, lifetime: 11 * unit, ending: resets},
		{name: "hanger", qos: 1, every: 2 * unit, lifetime: 6 * unit, ending: goesSilent},
	}
	for i := range devices {
		d := &devices[i]
		d.begin, d.until, d.keepalive = begin+time.Duration(i)*unit/7, begin+50*unit, 6*unit
	}
	return devices
}

// splitCases lists the transports and windows with which the sweeps run.
var splitCases = []struct {
	carriers []string
	windows
}{
	{[]string{"quic", "tls"}, defaultWindows}, {[]string{"tls", "quic"}, defaultWindows},
	{[]string{"quic", "tls"}, longWindows}, {[]string{"tls", "quic"}, longWindows},
}

// adaptToFault adjusts a plan to a known limit of split mode.
func adaptToFault(p *splitPlan, k *kind) {
	// A ping or its answer cannot be inserted while the link stalls in the middle of a message. Such
	// a stall must be shorter than the keepalive, as without sheaf.
	for i := range p.devices {
		if d := &p.devices[i]; k.name == "heavy-loss" || k.cuts && !k.process && d.noise > 0 {
			d.keepalive = minute
		}
	}
}

// TestSplitFault runs each fault of TestFault in split mode, over both transports and with default
// and long windows. With -short, a sampled fault runs once for each transport, site and kind of window.
func TestSplitFault(t *testing.T) {
	s := newSimulator(t)
	for n, k := range sample(12, kinds) {
		if !k.available() {
			continue
		}
		t.Run(k.name, func(t *testing.T) {
			lengths := []time.Duration{20 * sec}
			if k.cuts {
				lengths = append(lengths, sec, 5*sec)
			}
			struck := 0
			for i, c := range splitCases {
				bound, all, worst := bounds[k.name][i%2], seeds(t, 2*uint64(len(lengths))), time.Duration(0)
				if testing.Short() {
					if (i+i/2+n)%2 == 1 {
						continue
					}
					all = all[(i+n/2)%len(all):][:1]
				}
				for _, seed := range all {
					p := &splitPlan{plan: scripted(seed, newLink(50*ms, 10e6)), windows: c.windows, slack: 2*bound.wait + sec/2}
					p.carriers = c.carriers
					p.devices = append(siteDevices(2*sec, sec), device{
						name: "camera", down: true, qos: 1, slow: true, noise: 8000, every: 2 * sec,
						begin: 2 * sec, until: 40 * sec, keepalive: 6 * sec, ending: disconnects,
					})
					adaptToFault(p, k)
					at := 10*sec + time.Duration(seed)*137*ms%(3*sec)
					p.faults = []fault{{kind: k, at: at, length: lengths[int(seed/2)%len(lengths)], site: int(seed % 2), strength: 1}}
					struck += s.check(t, p.build()).struck
					worst = max(worst, p.worst)
				}
				t.Logf("%s, %s windows: longest delay %v", c.carriers[0], c.name, worst.Round(ms))
			}
			if k.avoided != (struck == 0) {
				t.Errorf("the fault had an effect %d times", struck)
			}
		})
	}
}

// TestSplitProfile runs the devices for 500 s on every link profile. With -short, each sampled profile has
// one combination of transport and windows.
func TestSplitProfile(t *testing.T) {
	const begin, unit = minute, 10 * sec
	s := newSimulator(t)
	for n, profile := range sample(4, sites.Profiles) {
		t.Run(profile.Name, func(t *testing.T) {
			for i, c := range splitCases {
				if testing.Short() && i != n%len(splitCases) {
					continue
				}
				for _, seed := range seeds(t, 1) {
					link := profile.Link
					p := &splitPlan{plan: scripted(seed, link), windows: c.windows, devices: siteDevices(begin, unit)}
					p.carriers, p.nat.timeout, p.slack = c.carriers, profile.NATTimeout, 5*sec+6*(link.RTT()+link.Jitter)
					p.lossless = link.Loss == 0 && profile.Outage == 0 && !profile.Download
					for _, at := range profile.Outages(begin, begin+50*unit) {
						p.faults = append(p.faults, fault{kind: kindNamed("blackout"), at: at, length: profile.Outage})
					}
					if profile.Download {
						p.during = func(w *world) {
							w.sleepUntil(begin + 4*unit)
							w.download(3 * unit)
						}
					}
					s.check(t, p.build())
					wills := len(slices.DeleteFunc(slices.Clone(p.connections), func(c *connection) bool { return c.cause == nil }))
					t.Logf("%s, %s windows: %d connections, %d wills, longest delay %v", c.carriers[0], c.name, len(p.connections), wills, p.worst.Round(ms))
				}
			}
		})
	}
}
