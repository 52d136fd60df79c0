package compat

import (
	"fmt"
	"slices"
	"testing"
)

// siteSettings uses most of the keys that a hub can send.
const siteSettings = `[sites]
serial = 2
routes = ["10.2.0.0/24", "10.3.0.0/24"]
profile = "metered"
window = "20ms"
quiet = "2ms"
ack_wait = "50ms"
ping_wait = "1s"
hub = [{ name = "hub", fingerprint = %q, endpoint = %q }]
split = { window = "20ms", confirm_window = "10ms", urgent = ["alarm/#"], heartbeat = "5m" }
[split]
`

// checkSettings sends settings from each build's hub to the other's site. It then changes the site's
// build while the hub is down, so that the site has only the file that the first build has stored.
func checkSettings(t *testing.T, old, next *build) []string {
	var breaks report
	for _, m := range mixes(old, next) {
		p := newPair(t, old, next, "quic")
		p.extend(t, "hub", fmt.Sprintf(siteSettings, old.keygen(t, p.path("hub.key")), p.listen))
		p.extend(t, "site", "settings_from = 'hub'\nsettings_replace = ['routes']\nstate_file = 'site.state'\n")
		hub, site := p.start(t, m.hub, "hub"), p.start(t, m.site, "site")
		sent := hub.await(t, func(s status) bool {
			return !slices.Contains([]string{"", "unknown", "behind", "trying"}, s.Peers[0].Settings.State)
		}).Peers[0].Settings
		inUse := func(g *gateway) error {
			s := g.status(t)
			if sent.State != "current" || s.Settings.ID != sent.ID || !slices.Contains(s.Peers[0].Allowed, "10.3.0.0/24") {
				return fmt.Errorf("the hub has %+v, and the site has %+v with routes %v", sent, s.Settings, s.Peers[0].Allowed)
			}
			return nil
		}
		breaks.add(m.name, inUse(site))
		site.awaitEntry(t)
		breaks.add(m.name+": traffic", exchange(p.entry))
		site.stop()
		hub.stop()
		if m.site == old {
			p.requireFormat(t, "site.state.settings", 1)
		}
		site = p.start(t, m.hub, "site")
		breaks.add(m.name+": stored settings", inUse(site))
		site.stop()
	}
	return breaks
}
