package compat

import (
	"testing"
)

// checkTraffic connects the two builds in both roles and over every transport.
func checkTraffic(t *testing.T, old, next *build) []string {
	var breaks report
	for _, transport := range []string{"quic", "tls", "plain"} {
		for _, m := range mixes(old, next) {
			p := newPair(t, old, next, transport)
			hub := p.start(t, m.hub, "hub")
			site, err := p.connect(t, m.site)
			breaks.add(m.name+" over "+transport, err)
			site.stop()
			hub.stop()
		}
	}
	return breaks
}

// checkFiles upgrades a pair of gateways and rolls it back. The gateways connect only if each
// build derives the same fingerprints from the key files.
func checkFiles(t *testing.T, old, next *build) (breaks []string) {
	p := newPair(t, old, next, "quic")
	total := func(s status) uint64 { return s.Month.Bytes + s.Month.Previous.Bytes }
	var before status
	for _, step := range []struct {
		name string
		*build
	}{{"install", old}, {"upgrade", next}, {"rollback", old}} {
		hub := p.start(t, step.build, "hub")
		after := hub.status(t)
		if total(after) < total(before) {
			breaks = append(breaks, step.name+": month total lost")
		}
		if a, b := after.Saved.Month, before.Saved.Month; a.Name == b.Name && (a.Plain < b.Plain || a.Link < b.Link || a.Since != b.Since) {
			breaks = append(breaks, step.name+": savings lost")
		}
		site, err := p.connect(t, step.build)
		must(t, err)
		before = hub.status(t)
		if total(before) == 0 {
			t.Fatal("the hub counted no bytes")
		}
		site.stop()
		hub.stop()
	}
	return breaks
}
