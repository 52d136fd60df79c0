package engine

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"sheaf/engine/status"
)

// ReloadResult describes a reload that took effect, wholly or in part. For its fields, see
// [status.Reload].
type ReloadResult = status.Reload

// configSource is where a gateway gets its configuration when it is asked to reload.
type configSource struct {
	// mu is held from reading a configuration until it is applied, so the newest one wins.
	mu   sync.Mutex
	load func() (*Config, error)
}

// SetConfigSource sets the function from which [Gateway.Reread] gets the configuration.
func (g *Gateway) SetConfigSource(load func() (*Config, error)) {
	g.source.mu.Lock()
	defer g.source.mu.Unlock()
	g.source.load = load
}

// Reread gets the configuration from its source, applies it with [Gateway.Reload], and logs the
// result. It serves [Client.Reload]. After an error, nothing has changed.
func (g *Gateway) Reread() (ReloadResult, error) {
	g.source.mu.Lock()
	defer g.source.mu.Unlock()
	if g.source.load == nil {
		return ReloadResult{}, errors.New("this gateway was not started from a configuration file")
	}
	cfg, err := g.source.load()
	if err == nil {
		err = g.Reload(cfg)
	}
	if err != nil && !errors.Is(err, ErrInPart) {
		g.log.Error("reload failed: peers, keys and routes are unchanged", "err", err)
		return ReloadResult{}, err
	}
	r := ReloadResult{Peers: g.peers.Len(), Routes: len(g.Routes()), Warnings: slices.Concat(cfg.Warnings(), g.roster.Warnings())}
	if err != nil {
		g.log.Warn("the peers were reloaded, but some settings were not applied", "err", err)
		r.Unapplied = strings.Split(strings.TrimPrefix(err.Error(), ErrInPart.Error()+": "), "\n")
	} else {
		g.log.Info("reloaded", "peers", r.Peers, "routes", r.Routes)
	}
	r.Unapplied = append(r.Unapplied, g.roster.Faults()...)
	ledger := g.peers.Bills.Report()
	if m := ledger.Month; m != nil && m.Fault != "" {
		r.Warnings = append(r.Warnings, "monthly usage: "+m.Fault)
	}
	if fault := ledger.Bills.Fault; fault != "" {
		r.Warnings = append(r.Warnings, "the peers' bills: "+fault)
	}
	return r, nil
}
