package engine

import (
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/logs/logtest"
	"sheaf/tunnel"
)

func TestConfigLiteral(t *testing.T) {
	key, err := tunnel.GenerateKey()
	must(t, err)
	cfg := Config{Key: filepath.Join(t.TempDir(), "key"), Listen: "127.0.0.1:0", Control: "Off", Carrier: []string{"TLS"}, Compress: 3}
	must(t, key.Save(cfg.Key))
	log := slog.New(slog.DiscardHandler)
	if _, err := New(&cfg, log); !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), "no source of traffic") {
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

	lax := cfg
	lax.Keepalive = Duration{Duration: 500 * time.Millisecond, Set: true}
	warnings, err := Check(t.Context(), &lax)
	must(t, err)
	var logged logtest.Buffer
	tolerant, err := New(&lax, slog.New(slog.NewTextHandler(&logged, nil)))
	must(t, err)
	defer tolerant.Close()
	must(t, tolerant.Reload(&lax))
	for _, text := range []string{strings.Join(warnings, "\n"), logged.String()} {
		if !strings.Contains(text, "expected 1s to 1h") {
			t.Errorf("no warning about the keepalive in %q", text)
		}
	}

	cfg.Forward[0].To = "broker"
	_, checkErr := Check(t.Context(), &cfg)
	_, newErr := New(&cfg, log)
	for _, err := range []error{checkErr, newErr, g.Reload(&cfg)} {
		if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), `to = "broker"`) {
			t.Errorf("with an invalid server: %v", err)
		}
	}
}
