package engine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/tunnel"
)

// ErrInPart reports that a reload applied the peers and their keys, but not everything else.
var ErrInPart = errors.New("partly applied")

// Reload applies the key, peers, rate limits, tariff, VM ports, delays, protocols, split mode and status page of a new
// configuration. It does not disturb unchanged ports, nor any peer whose key is still listed, unless
// the gateway's own key has changed.
//
// If the error is nil or matches [ErrInPart], every peer that is no longer listed has been
// disconnected. ErrInPart is returned, for example, if the key file is unreadable or a change needs
// a restart. After any other error, nothing has changed.
func (g *Gateway) Reload(cfg *Config) error {
	cfg, err := config.Accept(cfg)
	if err != nil {
		return err
	}
	defer g.adoption.Settle(context.Background()) // This runs without the lock.
	g.reloadMu.Lock()
	defer g.reloadMu.Unlock()
	logWarnings(g.log, cfg)
	key, keyErr := tunnel.LoadKey(cfg.Key)
	if keyErr != nil {
		key, keyErr = g.key, fmt.Errorf("the gateway keeps its current key: %w", keyErr)
	}
	restart := config.NeedRestart(g.own, cfg)
	if slices.Contains(restart, "split") {
		cfg = new(*cfg)
		cfg.Split = g.reloaded.Split
	}
	applied, err := g.reloadPeers(cfg, key)
	if !applied {
		return err
	}
	pageErr := g.configurePage(cfg)
	if pageErr != nil {
		cfg = new(*cfg)
		cfg.HTTP, cfg.HTTPTokenFile = g.reloaded.HTTP, g.reloaded.HTTPTokenFile
	}
	g.reloaded = cfg
	g.configureLog(cfg)
	err = errors.Join(
		err,
		keyErr,
		pageErr,
		config.CheckCredential(g.cfg, cfg),
		g.setKey(key),
		g.configureBilling(cfg),
		g.configureDelays(g.inEffect()),
	)
	g.enrolment.Configure(cfg)
	g.peers.SetTunnelNetworks(g.ownAddresses(), cfg.Enrol)
	g.guard.Configure(cfg.Enrol)
	if g.local.hasGuests() && cfg.VM != nil {
		err = errors.Join(err, g.local.guests.Reload(cfg.VM.Ports))
	}
	if len(restart) > 0 {
		err = errors.Join(err, fmt.Errorf("restart the gateway to change %s", strings.Join(restart, ", ")))
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrInPart, err)
	}
	return nil
}

// inEffect returns the reloaded configuration with the hub's settings. The caller holds reloadMu.
func (g *Gateway) inEffect() *Config {
	if g.site != nil {
		return g.site.Config()
	}
	return g.reloaded
}

// configureDelays applies the profile, the batching delays, the protocols and split mode. The caller holds reloadMu.
func (g *Gateway) configureDelays(cfg *Config) error {
	timing, _ := config.Lane(cfg, nil) // This was validated earlier.
	g.timing.Store(&timing)
	g.tunnel.SetMetered(cfg.Profile == ProfileMetered)
	return g.configureBrokers(cfg)
}

// SetLogLevelVar names the variable that holds the level of the gateway's logger. Each later reload that takes effect
// sets the variable to the configuration's log key.
func (g *Gateway) SetLogLevelVar(level *slog.LevelVar) {
	g.reloadMu.Lock()
	defer g.reloadMu.Unlock()
	g.logLevel = level
}

// configureLog applies the log's level. The caller holds reloadMu.
func (g *Gateway) configureLog(cfg *Config) {
	if g.logLevel != nil {
		_ = g.logLevel.UnmarshalText([]byte(cmp.Or(cfg.Log, "info"))) // This was validated earlier.
	}
}

// configurePage applies the address of the status page, and reads its token again.
func (g *Gateway) configurePage(cfg *Config) error {
	token, err := cfg.PageToken()
	if err != nil {
		return err
	}
	return g.admin.SetPage(cfg.PageAddress(), token)
}

// setKey records the tunnel's new key and updates the fallback routes. Their metric and the name of
// their record depend on it.
func (g *Gateway) setKey(key tunnel.Key) error {
	if key.Fingerprint() == g.key.Fingerprint() {
		return nil
	}
	g.key = key
	g.log.Info("gateway key changed", "fingerprint", key.Fingerprint())
	if g.local.tun == nil {
		return nil
	}
	own := key.Fingerprint()
	return errors.Join(g.local.tun.SetFallback(configuredFallback(g.cfg.TUN, own)), g.guard.Move(subnetsPath(g.cfg, own)))
}

func logWarnings(log *slog.Logger, cfg *Config) {
	for _, warning := range cfg.Warnings() {
		log.Warn("deprecated configuration", "warning", warning)
	}
}
