package doctor

import (
	"context"
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/status"
)

func TestPortalAnswersEveryName(t *testing.T) {
	portal, hub := []netip.Addr{netip.MustParseAddr("10.64.0.1")}, []netip.Addr{netip.MustParseAddr("192.0.2.2")}
	for name, c := range map[string]struct {
		endpoint        string
		known, invented []netip.Addr
		want            bool
	}{
		"a portal":                     {"gw.example.net:4747", portal, portal, true},
		"a hub without a name":         {"192.0.2.2:4747", portal, portal, true},
		"an ordinary DNS":              {"gw.example.net:4747", hub, nil, false},
		"a search page for typos only": {"gw.example.net:4747", hub, portal, false},
		"only the hub is permitted":    {"192.0.2.2:4747", hub, hub, false},
		"a public portal":              {"gw.example.net:4747", hub, hub, true},
		"no DNS":                       {"gw.example.net:4747", nil, nil, false},
		"a peer that dials":            {"", portal, portal, false},
	} {
		lookUp := func(_ context.Context, _, name string) ([]netip.Addr, error) {
			if strings.HasSuffix(name, "."+realName) {
				return c.invented, nil
			}
			return c.known, nil
		}
		d := &doctor{host: &host{lookUp: lookUp}, cfg: new(engine.Config)}
		if fix := d.fixForOutage(t.Context(), c.endpoint, status.CauseClosed); strings.Contains(fix.Words, "SIM") != c.want {
			t.Errorf("%s: the fix is %s, want the SIM mentioned: %v", name, fix, c.want)
		}
		if fix := d.fixForOutage(t.Context(), c.endpoint, status.CauseRefused); strings.Contains(fix.Words, "SIM") {
			t.Errorf("%s, although the hub has answered: %s", name, fix)
		}
	}
}
