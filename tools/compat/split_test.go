package compat

import (
	"strings"
	"testing"
)

// A gateway with a [split] table carries traffic in packet mode with a release that has no split
// mode, and its status says why.
func TestSplitFallsBackToPacketMode(t *testing.T) {
	requireOptIn(t)
	const why = "the peer runs an older release (wire version 6)"
	r := release{commit: "789a015"}
	old, tree := compile(t, r, checkout(t, r.commit)), compile(t, release{}, "../..")
	for role, builds := range map[string][2]*build{"site": {old, tree}, "hub": {tree, old}} {
		t.Run("new "+role, func(t *testing.T) {
			p := newPair(t, old, tree, "quic")
			writeFile(t, p.dir, role+".toml", readFile(t, p.path(role+".toml"))+"[split]\n")
			g := p.start(t, builds[0], "hub")
			site, err := p.connect(t, builds[1])
			must(t, err)
			if role == "site" {
				g = site
			}
			if s := g.status(t).Peers[0].Split; s.Active || s.Opened != 0 || s.Why != why {
				t.Errorf("the JSON status has %+v, want packet mode because %s", s, why)
			}
			text, err := g.sheaf("status", "--control", g.control)
			must(t, err)
			if !strings.Contains(text, why) {
				t.Errorf("the status does not say that %s:\n%s", why, text)
			}
		})
	}
}
