package engine

import (
	"errors"
	"log/slog"
	"net/netip"
	"path/filepath"
	"strings"
	"testing"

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

	cfg.Forward[0].To = "broker"
	_, checkErr := Check(t.Context(), &cfg)
	_, newErr := New(&cfg, log)
	for _, err := range []error{checkErr, newErr, g.Reload(&cfg)} {
		if !errors.Is(err, ErrConfig) || !strings.Contains(err.Error(), `to = "broker"`) {
			t.Errorf("with an invalid server: %v", err)
		}
	}
}
