package doctor

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine"
	"sheaf/engine/config/configedit"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/clitest"
)

func TestParseServer(t *testing.T) {
	for text, want := range map[string]Server{
		"broker:1883": {"broker", 1883}, "mqtt://10.2.0.10:65535/": {"10.2.0.10", 65535}, " [fd02::1]:1 ": {"fd02::1", 1},
		"broker": {}, ":1883": {}, "broker:0": {}, "broker:65536": {}, "fd02::1:1883": {},
	} {
		if got, err := ParseServer(text); got != want || (err != nil) != (want == Server{}) {
			t.Errorf("ParseServer(%q) = %v, %v, want %v, with an error only if that is zero", text, got, err, want)
		}
	}
}

func TestJoinedSiteGetsAServersRouteFromItsHub(t *testing.T) {
	for _, c := range []struct{ site, settingsFrom, server, want string }{
		{"plant-7", "hub", "10.3.0.1:1883", "on the hub: sudo sheaf set reach+=10.3.0.1:1883 --site plant-7"},
		{"plant-7", "hub", "[fd03::1]:1883", "set 'reach+=[fd03::1]:1883' --site plant-7"},
		{"plant-7", "hub", "127.0.0.1:1883", "at the other end"},
		{"plant-7", "", "10.3.0.1:1883", "in allowed"},
		{"", "", "10.3.0.1:1883", "in allowed"},
	} {
		var out strings.Builder
		path := filepath.Join(t.TempDir(), "site.toml")
		clitest.Must(t, configedit.JoinFacts{Name: c.site}.Store(path))
		d := &doctor{out: &out, path: path, cfg: &engine.Config{SettingsFrom: c.settingsFrom}}

		d.reportTrial(netip.MustParseAddrPort(c.server), &status.Trial{Outcome: status.OutcomeNoRoute})
		if !strings.HasSuffix(out.String(), c.want+"\n") {
			t.Errorf("%+v: doctor prints %q, want it to end in %q", c, &out, c.want)
		}
	}
}
