//go:build linux

package e2e

import (
	"strings"
	"testing"
)

// The hub offers a range that holds one of the site's own networks. The site declines that route, and must not block
// it either, because its devices reach the plant's other networks there.
func TestDeclinedRouteIsNotBlockedAtBoot(t *testing.T) {
	const accepted, declined, ownAddress = "10.3.0.0/24", "10.20.0.0/16", "10.20.5.1/24 dev wan0"
	l := newSettingsLab(t)
	site := l.pump
	site.IP("addr add " + ownAddress)
	l.hub.WantOutput("sheaf set --site pump routes+="+accepted+","+declined, "declines a route: "+declined)
	l.awaitState(l.hub, "pump", "routes)")
	wantBlocked := func(when string) {
		t.Helper()
		routes := site.Sh("ip route show type unreachable")
		if !strings.Contains(routes, accepted) || strings.Contains(routes, declined) {
			t.Errorf("%s, the unreachable routes are\n%s\nwant %s and not %s", when, routes, accepted, declined)
		}
	}

	// The boot unit runs before the host has its addresses. The record of subnets must not be needed.
	site.StopGateway()
	site.Sh("sheaf down")
	site.IP("addr del " + ownAddress)
	site.Sh("sheaf up --refuse")
	wantBlocked("at boot")

	// A leftover route blocks the declined subnet too.
	site.IP("addr add " + ownAddress)
	site.Sh("ip route add unreachable " + declined + " proto 115 metric " +
		`$(ip route show type unreachable ` + accepted + ` | sed 's/.*metric //')`)
	site.StartGateway("sheaf up")
	wantBlocked("after a start beside the leftover route")
	site.StopGateway()
	site.Sh("ip route flush type unreachable; sheaf up --refuse")
	wantBlocked("at the next boot")
}
