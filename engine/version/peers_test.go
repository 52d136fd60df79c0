package version

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/status"
)

func TestCheckNamesThePeersThatWouldBeLost(t *testing.T) {
	peer := func(name, release string) status.Peer {
		return status.Peer{Name: name, About: &status.About{Program: release + "+0430625a1b2c"}}
	}
	current, old, offline := peer("mill", OldestPeer), peer("pump", "0.13.0"), status.Peer{Name: "barge"}
	for name, test := range map[string]struct {
		running       *status.Gateway
		warning, fail string
	}{
		"no gateway runs":  {},
		"current peers":    {running: &status.Gateway{Peers: []status.Peer{current}}},
		"the same release": {running: &status.Gateway{Version: Number, Peers: []status.Peer{offline}}},
		"an offline peer":  {running: &status.Gateway{Peers: []status.Peer{current, offline}}, warning: "release of peer barge"},
		"an old peer": {
			running: &status.Gateway{Peers: []status.Peer{current, old, offline}},
			warning: "release of peer barge", fail: "tunnel to peer pump (0.13.0): first upgrade sheaf there to " + OldestPeer,
		},
		"as many as are named": {running: &status.Gateway{Peers: slices.Repeat([]status.Peer{old}, maxNamedPeers)}, fail: ", pump (0.13.0): first"},
		"one more":             {running: &status.Gateway{Peers: slices.Repeat([]status.Peer{old}, maxNamedPeers+1)}, fail: "(0.13.0) and 1 more: first"},
	} {
		got, err := CheckPeers(test.running)
		if (err != nil) != (test.fail != "") || !strings.Contains(fmt.Sprint(err), test.fail) {
			t.Errorf("%s: the error is %v, want %q", name, err, test.fail)
		}
		if (got != "") != (test.warning != "") || !strings.HasSuffix(got, test.warning) {
			t.Errorf("%s: the warning is %q, want %q", name, got, test.warning)
		}
	}
}
