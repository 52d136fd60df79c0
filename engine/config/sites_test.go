package config

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"sheaf/tunnel"
)

func siteHubs(n int) (tables string) {
	for i := range n {
		tables += fmt.Sprintf("[[sites.hub]]\nname = 'h%d'\nendpoint = '192.0.2.1:1'\nfingerprint = %q\n", i, tunnel.Fingerprint{byte(i + 1)})
	}
	return tables
}

func TestSitesErrors(t *testing.T) {
	peer := fmt.Sprintf("[[peer]]\nname = 'hub'\ngroup = 'g'\nendpoint = 'a:1'\nallowed = '10.0.0.0/8'\nfingerprint = %q\n", tunnel.Fingerprint{1})
	urgent := func(n int) string { // Each filter has 64 bytes.
		return "[split]\n[sites.split]\nurgent = [" + strings.Repeat("'"+strings.Repeat("a", 64)+"',", n) + "]"
	}
	for _, test := range []struct{ keys, tables, want string }{
		{"settings_from = 'hub'\nsettings_replace = ['Routes']", siteHubs(13), ""},
		{"settings_from = 'g'", urgent(64), ""},
		{"", "[sites.split]\nenabled = false", ""},
		{"settings_from = 'hob'", "", `line 3: settings_from = "hob": expected the name or group`},
		{"settings_from = 'hub'\nstate_file = 'off'", "", "needs storage"},
		{"settings_from = 'hub'\ncarrier = ['plain']", "", "needs an authenticated hub"},
		{"settings_replace = ['key']", "", `"key" is invalid`},
		{"", siteHubs(14), "at most 13"},
		{"", siteHubs(1) + siteHubs(1), `line 15: [[sites.hub]] 2: name "h0" appears twice`},
		{"", siteHubs(1) + strings.Replace(siteHubs(1), "h0", "h1", 1), "fingerprint is already used"},
		{"", strings.Replace(siteHubs(1), ":1'", "'", 1), "expected the HOST:PORT"},
		{"", "[sites]\nroutes = '192.0.2.0/24'\n" + siteHubs(1), "routing loop"},
		{"", "[sites]\nroutes = '10.0.0.0/7'", "line 11: [sites]: routes 10.0.0.0/7"},
		{"", "[sites]\ncarrier = ['plain']", `unknown key "sites.carrier"`},
		{"", "[sites.split]", ""},
		{"", "[split]\n[sites.split]\nwindow = '16m'", "line 12: [sites.split]: window"},
		{"", urgent(65), "at most 4096 bytes"},
		{"", "site.profile = 'cheap'", `line 10: [[peer]] "hub": [site]: profile "cheap"`},
	} {
		_, err := Parse([]byte("key = 'k'\ntun.address = '10.99.0.1'\n" + test.keys + "\n" + peer + test.tables))
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%q, %.60q: %v, want %q", test.keys, test.tables, err, test.want)
		}
	}
}

func TestPeerFileKeepsSiteTable(t *testing.T) {
	text := fmt.Sprintf("allowed = '10.0.0.0/8'\nfingerprint = %q\nsite.window = '0'\nsite.routes = []\nsite.split = { enabled = false, urgent = 'a/#' }\n", tunnel.Fingerprint{1})
	want, err := ParsePeer("p", []byte(text+strings.ReplaceAll(siteHubs(2), "sites", "site")))
	if err != nil {
		t.Fatal(err)
	}
	b, err := MarshalPeer(want)
	if got, parseErr := ParsePeer("p", b); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("writing gives %v and parsing %v, want the same peer back from:\n%s", err, parseErr, b)
	}
}
