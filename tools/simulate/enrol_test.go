//go:build linux

package simulate

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/fleet/enrol"
)

// TestEnrolment joins a hub over the extreme links with 10 % loss, through each transport alone.
func TestEnrolment(t *testing.T) {
	skipIfShort(t)
	s := newSimulator(t)
	for _, profile := range extremeLinks {
		for _, transport := range []string{"quic", "tls"} {
			t.Run(profile.Name+"-"+transport, func(t *testing.T) {
				for _, seed := range seeds(t, 4) {
					p, dir := scripted(seed, profile.Link), t.TempDir()
					p.link.Loss = 0.1
					p.script = func(w *world) {
						for _, site := range w.sites {
							site.stop(true)
							defer site.start()
						}
						if err := w.enrol(dir, transport); err != nil {
							t.Error(err)
						}
						t.Logf("seed %d: %v, %d bytes", seed, w.now().Round(ms), read(w, &w.offered))
					}
					s.check(t, p)
				}
			})
		}
	}
}

// enrol runs a new hub at the second site until the first site has joined it.
func (w *world) enrol(dir, transport string) error {
	var processes [2]*process
	for i, site := range w.sites {
		processes[i] = &process{site: site, device: make(chan []byte, deviceQueue)}
		defer processes[i].kill()
	}
	path := filepath.Join(dir, "hub", "sheaf.toml")
	_, err := enrol.Init(enrol.InitOptions{
		Config: path, Name: "hub", Listen: fmt.Sprint(":", gatewayPort), Endpoint: fmt.Sprint(hubName, ":", gatewayPort),
		Pool: []netip.Prefix{netip.MustParsePrefix("10.99.0.0/16")},
	})
	must(err)
	cfg, err := engine.LoadConfig(path)
	must(err)
	cfg.Control, cfg.TUN, cfg.Carrier = "off", nil, []string{transport}
	token, err := engine.Invite(cfg, nil, enrol.Invitation{Name: "site", Uses: 1, Expires: time.Now().Add(time.Hour)})
	must(err)
	hub, err := engine.NewOn(cfg, slog.New(slog.DiscardHandler), processes[1], processes[1])
	must(err)
	ctx, cancel := context.WithTimeout(w.ctx, recoveryLimit)
	result := make(chan error, 1)
	go func() {
		defer cancel()
		_, _, err := enrol.Join(ctx, enrol.JoinOptions{Token: token, Config: filepath.Join(dir, "sheaf.toml"), Network: processes[0]})
		result <- err
	}()
	must(hub.Run(ctx))
	must(hub.Close())
	return <-result
}
