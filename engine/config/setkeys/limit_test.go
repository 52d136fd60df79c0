package setkeys

import (
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
	"sheaf/internal/base/advice"
)

func TestLimits(t *testing.T) {
	const peer = "[[peer]]\nname = 'pump'\nfingerprint = 'T1R4SAM-QG65WJ9-F9JRTQR-25KW9N5-N6M8CZ4-Z7T9S9S-0ESR6GA-2PQ1XAH'\nallowed = '10.99.0.2/32'\n"
	for _, test := range []struct{ tables, peer, key, want string }{
		{"sites.split.heartbeat = '5m'", "", "split.heartbeat", ""},
		{"sites.split.heartbeat = '5m'\nsplit.heartbeat = '5m'", "", "split.heartbeat", ""},
		{"sites.split.heartbeat = '5m'\nsplit.heartbeat = '299s'", "", "split.heartbeat", "the hub's own split.heartbeat of 4m59s is shorter, and applies"},
		{"sites.split.heartbeat = '5m'\nsplit.heartbeat = '299s'", "", "profile", ""},
		{"sites.split.window = '60s'", "", "split.window", ""},
		{"sites.split.window = '61s'", "", "split.window", "the split.heartbeat of 1m0s can end split.window early"},
		{"sites.split.window = '61s'", "site.split.heartbeat = '2m'", "split.window", ""},
		{"sites.split.confirm_window = '20s'\nsplit.heartbeat = '10s'", "", "split.confirm_window", "the split.heartbeat of 10s can end split.confirm_window early"},
		{"sites.split.window = '10s'", "site.split.enabled = false", "split.window", "split mode is off there"},
		{"sites.split.window = '10s'", "site.split.enabled = false", "split.enabled", ""},
		{"split = {}", "", "split", "the hub's own [split] table keeps split mode on if the site has that table too"},
		{"", "", "split", ""},
		{"sites.routes = ['10.99.0.1', '10.2.0.0/24', '10.3.0.0/24']", "reach = ['10.2.0.10:1883']", "routes", "the site's reach at the hub excludes 10.3.0.0/24 (see \"sheaf set reach+=PREFIX\")"},
		{"sites.routes = ['10.3.0.0/24']\nsites.reach = ['10.3.0.7:80']", "reach = []", "routes", ""},
		{"sites.reach = ['10.3.0.0/24']", "", "reach", "the hub sends no route to 10.3.0.0/24, so the site's own file needs one"},
		{"sites.routes = ['10.3.0.0/24']", "reach = ['10.2.0.0/16']\nsite.routes = ['10.2.0.0/24']", "routes", ""},
		{"sites.routes = ['10.3.0.0/24']", "", "routes", ""},
		{"sites.routes = ['10.99.0.0/16']\nsites.reach = ['10.99.0.2:1883']", "", "reach", "only reach in a site's own file opens that site's gateway at 10.99.0.2:1883"},
		{"sites.routes = ['10.99.0.0/16']\nsites.reach = ['10.99.0.1:1883']", "", "reach", ""},
		{"sites.routes = []", "", "routes", "an empty list leaves the site the routes of its own file"},
	} {
		hub, err := config.Parse([]byte("key = 'key'\nlisten = ':4747'\ntun.address = '10.99.0.1/16'\n" + test.tables + "\n" + peer + test.peer))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(Limits(hub, &hub.Peers[0], []string{test.key}, advice.Shell{}), "; "); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}

func TestReachLimitsANamedPort(t *testing.T) {
	hub := &config.Config{Sites: &config.Sites{Protocols: []string{"mqtt@11883"}}}
	for reach, want := range map[string]string{
		"10.2.0.10:1883": "the site's reach at the hub excludes port 11883 (see \"sheaf set reach+=ADDR:PORT\")", "10.2.0.10:11883": "", "10.2.0.0/24": "", "gateway": "",
	} {
		if got := strings.Join(Limits(hub, &config.Peer{Reach: []string{reach}}, []string{sitekeys.Protocols}, advice.Shell{}), ""); got != want {
			t.Errorf("%s: got %q", reach, got)
		}
	}
}
