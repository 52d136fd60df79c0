package rotate

import (
	"testing"

	"sheaf/engine/status"
)

// An offline site can do without the old key only if it uses a list of hubs that has the new one.
func TestReadinessOfAnOfflineSite(t *testing.T) {
	for name, c := range map[string]struct {
		own   map[string]bool
		local []string
		ready bool
	}{
		"the fleet's list":             {ready: true},
		"a window in the site's file":  {local: []string{"window"}, ready: true},
		"a list in the site's file":    {local: []string{"window", "hub"}},
		"a peer file with this hub":    {own: map[string]bool{"site": true}, ready: true},
		"a peer file without this hub": {own: map[string]bool{"site": false}},
	} {
		sent := announcement{listed: true, own: c.own}
		site := status.PeerSummary{Name: "site", State: "down", Settings: &status.Settings{State: status.SettingsCurrent, Local: c.local}}
		if why := whyNotReady(&site, sent.reaches(site.Name)); (why == "") != c.ready {
			t.Errorf("with %s, the reason to wait is %q", name, why)
		}
	}
}
