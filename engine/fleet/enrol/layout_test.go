package enrol

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/netstack"
)

func TestChooseLayout(t *testing.T) {
	for _, c := range []struct {
		existing, file, key  string
		isRunning, isFurther bool
	}{
		{file: "srv/a.toml", key: "key"},
		{existing: "srv/key srv/a.toml.old", file: "srv/a.toml", key: "key", isRunning: true},
		{existing: "etc/key etc/old.toml", file: "etc/sheaf.toml", key: "key", isRunning: true},
		{existing: "etc/key", file: "etc/a.toml", key: "key"},
		{file: "etc/a.toml", key: "a.key"},
		{existing: "etc/key", file: "etc/a.toml", key: "a.key", isRunning: true, isFurther: true},
		{existing: "etc/sheaf.toml", file: "srv/a.toml", key: "key", isFurther: true},
		{existing: "srv/key srv/b.conf", file: "srv/a.conf", key: "a.key", isFurther: true},
		{file: "srv/a.toml", key: "key", isRunning: true, isFurther: true},
	} {
		root := t.TempDir()
		for name := range strings.FieldsSeq(c.existing) {
			path := filepath.Join(root, name)
			must(t, os.MkdirAll(filepath.Dir(path), 0o700))
			must(t, os.WriteFile(path, []byte(`key = "key"`), 0o600))
		}
		shared := filepath.Join(root, "control")
		if c.isRunning {
			l, err := net.Listen("unix", shared)
			must(t, err)
			t.Cleanup(func() { l.Close() })
		}
		l := chooseLayout(filepath.Join(root, c.file), filepath.Join(root, "etc/sheaf.toml"), shared)
		if l.key() != c.key || (l.control != "") != c.isFurther || (l.tunName != "") != c.isFurther {
			t.Errorf("%+v: got %+v", c, l)
		}
	}
}

// initTwice creates a hub, checks that the command can be repeated, and returns the configuration.
func initTwice(t *testing.T, o InitOptions) *config.Config {
	o.Name = "hub"
	o.Listen = ":4747"
	o.Endpoint = "192.0.2.2:4747"
	o.Pool = []netip.Prefix{netip.MustParsePrefix("10.99.0.0/16")}
	for range 2 {
		_, err := Init(o)
		must(t, err)
	}
	cfg, err := config.Load(o.Config)
	must(t, err)
	return cfg
}

func TestHubsInOneDirectoryShareNothing(t *testing.T) {
	dir := t.TempDir()
	seen := map[string]bool{}
	for _, name := range []string{"a.toml", "b.toml", "sheaf.toml"} {
		cfg := initTwice(t, InitOptions{Config: filepath.Join(dir, name)})
		for _, path := range []string{cfg.Key, cfg.PeersDir, cfg.Enrol.Directory, filepath.Dir(config.BillsPath(cfg))} {
			if seen[path] {
				t.Errorf("%s also uses %s", name, path)
			}
			seen[path] = true
		}
	}
}

func TestInitUserspace(t *testing.T) {
	if !netstack.HasStack {
		t.Skip("the slim build has no userspace mode")
	}
	cfg := initTwice(t, InitOptions{
		Config:    filepath.Join(t.TempDir(), "sheaf.toml"),
		Userspace: true,
		Subnets:   []netip.Prefix{netip.MustParsePrefix("10.2.0.0/24")},
		Brokers:   []netip.AddrPort{netip.AddrPortFrom(netip.Addr{}, 1883), netip.MustParseAddrPort("10.2.0.10:1883"), netip.MustParseAddrPort("10.3.0.10:1883")},
		Upstreams: []config.Upstream{{Servers: []string{"10.99.0.1:4222"}, To: "broker.example.net:4222"}},
	})
	const want = "[10.99.0.1/32 10.2.0.0/24 10.3.0.10/32] map[10.99.0.1:1883:127.0.0.1:1883]"
	if got := fmt.Sprint(config.List(cfg.Terminate.Prefixes), cfg.Terminate.Map); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
