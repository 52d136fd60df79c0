package doctor

import (
	"bytes"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
)

func TestNewSiteNeedsOneHubOfItsGroup(t *testing.T) {
	for name, test := range map[string]struct {
		groups              [2]string
		isUp, hasJustJoined bool
		failures            uint64
		advisesCopy         bool
	}{
		"join":          {[2]string{"hubs", "hubs"}, true, true, 0, true},
		"doctor":        {[2]string{"hubs", "hubs"}, true, false, 1, true},
		"no hub works":  {[2]string{"hubs", "hubs"}, false, true, 2, false},
		"another group": {[2]string{"hubs", "others"}, true, true, 1, false},
		"no group":      {[2]string{}, true, true, 1, false},
	} {
		var out bytes.Buffer
		d := &doctor{
			host: &host{links: fakePath{}}, out: &out, hasJustJoined: test.hasJustJoined,
			cfg: &engine.Config{Peers: []engine.Peer{{Name: "a", Group: test.groups[0]}, {Name: "b", Group: test.groups[1]}}},
			running: &engine.Status{Peers: []status.Peer{
				{Name: "a", Cause: status.CauseRefused}, {Name: "b", Cause: status.CauseRefused, Up: test.isUp},
			}},
		}
		d.checkPeers(t.Context())
		text := out.String()
		if d.failures != test.failures || !strings.Contains(text, "a is down") || strings.Contains(text, fixMissingPeerFile) != test.advisesCopy {
			t.Errorf("%s: %d failures in:\n%s", name, d.failures, text)
		}
	}
}
