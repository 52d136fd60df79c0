package engine

import (
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

func TestConfigLiteral(t *testing.T) {
	key, err := tunnel.GenerateKey()
	must(t, err)
	cfg := Config{Key: filepath.Join(t.TempDir(), "key"), Listen: "127.0.0.1:0", Control: "Off", Carrier: []string{"TLS"}, Compress: 3}
	must(t, key.Save(cfg.Key))
	log := slog.New(slog.DiscardHandler)
	if _, err := New(&cfg, log); !errors.Is(err, config.ErrConfig) || !strings.Contains(err.Error(), "no source of traffic") {
		t.Errorf("without a source of traffic: %v", err)
	}

	cfg.Address = Prefixes{{Prefix: netip.MustParsePrefix("10.99.0.1/32")}}
	cfg.Forward = []Forward{{From: "127.0.0.1:0", To: "10.2.0.10:1883"}}
	must(t, cfg.Inspect())
	_, err = Check(t.Context(), &cfg)
	must(t, err)
	g, err := New(&cfg, log)
	must(t, err)
	defer g.Close()
	must(t, g.Reload(&cfg))

	for want, change := range map[string]func(*Config){
		"expected 1s to 1h": func(c *Config) { c.Keepalive = Duration{Duration: 500 * time.Millisecond} },
		`to = "broker"`:     func(c *Config) { c.Forward = []Forward{{From: "127.0.0.1:0", To: "broker"}} },
	} {
		invalid := cfg
		change(&invalid)
		_, checkErr := Check(t.Context(), &invalid)
		_, newErr := New(&invalid, log)
		for _, err := range []error{checkErr, newErr, g.Reload(&invalid)} {
			if !errors.Is(err, config.ErrConfig) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %s", err, want)
			}
		}
	}
}
