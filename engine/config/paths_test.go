package config

import (
	"testing"

	"sheaf/tunnel"
)

func TestStatePath(t *testing.T) {
	own := tunnel.Fingerprint{1}
	name := "/peers-" + own.String()[:7] + ".state"
	for _, tt := range []struct{ file, stateFile, monthFile, want string }{
		{"/etc/sheaf/sheaf.toml", "", "", "/var/lib/sheaf" + name},
		{"/etc/sheaf.toml", "", "/data/month", "/data" + name},
		{"/etc/sheaf.toml", "off", "/data/month", ""},
		{"/etcetera/a.toml", "", "", "/etcetera" + name},
		{"/srv/a.toml", "state", "/data/month", "/srv/state"},
		{"/dev/stdin", "", "", ""},
		{"/dev/fd/63", "/data/state", "", "/data/state"},
	} {
		c := &Config{StateFile: tt.stateFile, MonthFile: tt.monthFile}
		c.resolvePaths(tt.file)
		if got := StatePath(c, own); got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
	if got := StatePath(&Config{}, own); got != "" {
		t.Errorf("a configuration without a file uses %q", got)
	}
	if c := (&Config{stateDir: "/srv"}); StatePath(c, own) == StatePath(c, tunnel.Fingerprint{2}) {
		t.Error("two gateways share a state file")
	}
}
