package engine

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/status"
	"sheaf/engine/version"
)

func TestCheckNamesThePeersThatWouldBeLost(t *testing.T) {
	peer := func(name, release string) status.Peer {
		return status.Peer{Name: name, About: &status.About{Program: release + "+0430625a1b2c"}}
	}
	current, old, offline := peer("mill", version.OldestPeer), peer("pump", "0.13.0"), status.Peer{Name: "barge"}
	for name, test := range map[string]struct {
		running       *Status
		warning, fail string
	}{
		"no gateway runs":  {},
		"current peers":    {running: &Status{Peers: []status.Peer{current}}},
		"the same release": {running: &Status{Version: version.Number, Peers: []status.Peer{offline}}},
		"an offline peer":  {running: &Status{Peers: []status.Peer{current, offline}}, warning: "release of peer barge"},
		"an old peer": {
			running: &Status{Peers: []status.Peer{current, old, offline}},
			warning: "release of peer barge", fail: "tunnel to peer pump (0.13.0): first upgrade sheaf there to " + version.OldestPeer,
		},
		"as many as are named": {running: &Status{Peers: slices.Repeat([]status.Peer{old}, maxNamedPeers)}, fail: ", pump (0.13.0): first"},
		"one more":             {running: &Status{Peers: slices.Repeat([]status.Peer{old}, maxNamedPeers+1)}, fail: "(0.13.0) and 1 more: first"},
	} {
		c := rehearsal{running: test.running}
		err := c.releases()
		if (err != nil) != (test.fail != "") || !strings.Contains(fmt.Sprint(err), test.fail) {
			t.Errorf("%s: the error is %v, want %q", name, err, test.fail)
		}
		if got := strings.Join(c.warnings, "\n"); (got != "") != (test.warning != "") || !strings.HasSuffix(got, test.warning) {
			t.Errorf("%s: the warnings are %q, want %q", name, got, test.warning)
		}
	}
}
