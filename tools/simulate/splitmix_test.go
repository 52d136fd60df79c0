//go:build linux

package simulate

import (
	"slices"
	"testing"
)

// TestSplitSeeds runs the links and the mixes of faults of TestSeeds in split mode.
func TestSplitSeeds(t *testing.T) {
	s := newSimulator(t)
	for _, seed := range seeds(t, 20) {
		p := &splitPlan{plan: mixed(seed), windows: []windows{defaultWindows, longWindows}[seed%2], devices: siteDevices(2*sec, sec)}
		p.faults = slices.DeleteFunc(p.faults, func(f fault) bool { return !f.available() })
		p.slack, p.wait, p.sessions, p.unnoticed = p.wait+p.idle, 0, nil, false
		for i := range p.devices {
			p.devices[i].keepalive = minute
		}
		s.check(t, p.build())
	}
}
