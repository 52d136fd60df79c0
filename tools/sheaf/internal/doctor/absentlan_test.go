package doctor

import (
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestHubNamesASitesNewPrefix(t *testing.T) {
	const why = "cannot adopt [2001:db8:2::2]:1883: the site has no address or route in 2001:db8:21:1::/64, " +
		"and its network 2001:db8:22:1::/64 is unknown to the hub (and 1 more)"
	var out strings.Builder
	d := &doctor{out: &out, running: &engine.Status{Peers: []status.Peer{
		{Name: "plant", Settings: &status.Settings{State: status.SettingsCurrent, Why: why}},
	}}}
	d.checkSettings()
	clitest.WantWords(t, out.String(), "warn", "peer remove-subnet plant 2001:db8:21:1::/64 && ",
		"peer add-subnet plant 2001:db8:22:1::/64 --map fd73:6865::/32")
}
