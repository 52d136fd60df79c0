package settings

import (
	"log/slog"
	"testing"

	"sheaf/engine/config"
	"sheaf/internal/testbed/stored"
)

// openStoredSite returns the configuration with which a site starts while its hub is down.
func openStoredSite(t *testing.T, f stored.Files) *config.Config {
	r, err := loadRecord(f.Path("*.settings"))
	if err != nil {
		t.Fatal(err)
	}
	stored.WantWhole(t, f.Text("*.settings"), r)

	local, err := config.Load(f.Path("sheaf.toml"))
	if err != nil {
		t.Fatal(err)
	}
	site, err := Open(local, func() Host { return Host{HasStack: true} }, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return site.Config()
}

func TestStoredSettingsOpen(t *testing.T) {
	stored.Each(t, "settings/fleet", func(t *testing.T, f stored.Files) {
		c := openStoredSite(t, f)
		stored.Want(t, "window and quiet", []any{c.Window, c.Quiet}, "[30ms 3ms]")
		stored.Want(t, "the hub's endpoint", c.Peers[0].Endpoint, "192.0.2.2:4747")
		stored.Want(t, "the routes", c.Peers[0].Allowed, "[10.2.0.0/24 10.5.0.0/24 10.99.0.1/32]")
	})
	stored.Each(t, "settings/adoption", func(t *testing.T, f stored.Files) {
		c := openStoredSite(t, f)
		if len(c.Adopted) != 1 {
			t.Fatalf("the site adopts %v, want one server", c.Adopted)
		}
		stored.Want(t, "the profile", c.Profile, "metered")
		stored.Want(t, "the adopted server and its TLS", []any{c.Adopted[0].Server, c.Adopted[0].TLS}, "[10.2.0.10:8883 true]")
		stored.Want(t, "the adopted sources", c.AdoptedFrom, "[10.99.0.2/32 192.168.1.0/24]")
	})
}
