package cmd

import (
	"net/netip"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config/configedit"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestRouteAddNamesTheCommandForReach(t *testing.T) {
	route := status.Route{Prefix: netip.MustParsePrefix("10.3.0.0/24"), Peer: "far"}
	const own = "AAAAAAA-BBBBBBB-CCCCCCC"
	dialled := []status.Peer{{Name: "far", Endpoint: "gw.test:4747"}}
	for want, running := range map[string]*engine.Status{
		"sudo sheaf set --site plant-7 reach+=10.3.0.0/24": {Fingerprint: own, Peers: dialled},
		"sudo sheaf set --site NAME reach+=10.3.0.0/24":    {Settings: new(status.Settings), Peers: dialled},
		`add "10.3.0.0/24"`: {Peers: dialled},
		"sudo sheaf reload": {Fingerprint: own, Peers: []status.Peer{{Name: "far"}}},
	} {
		clitest.WantWords(t, reachNote(route, running, configedit.JoinFacts{Name: "plant-7", Key: "AAAAAAA-BBBBBBB"}), want)
	}
}
