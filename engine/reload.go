package engine

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/internal/config"
	"sheaf/tunnel"
)

// ErrInPart tells that a configuration was taken, its peers and their fingerprints among
// it, but for what the error names.
var ErrInPart = errors.New("taken in part")

// Reload makes the gateway's key, its peers with all that is said of them, rate, tariff and
// the guests' ports those of another configuration. It touches no lane of a peer whose key
// is still listed, unless the gateway's own is another one, and no port that stays.
//
// Whoever is no longer listed is shut out when Reload returns, whatever else could not be
// done: the error then matches [ErrInPart]. That is so where the key cannot be read, and
// where something differs that takes a restart. With any other error nothing has changed.
func (g *Gateway) Reload(cfg *Config) error {
	g.reloading.Lock()
	defer g.reloading.Unlock()
	key, left := tunnel.LoadKey(cfg.Key)
	if left != nil {
		key, left = g.key, fmt.Errorf("the gateway keeps the key that it has: %w", left)
	}
	peers, err := config.TunnelPeers(cfg, key)
	if err != nil {
		return err
	}
	if err := g.tunnel.Reload(key, peers); err != nil {
		return err
	}
	left = errors.Join(left, config.CheckCredential(g.cfg, cfg), g.setPeers(cfg), g.setKey(key), g.account.Configure(cfg.Tariff(), cfg.MonthPath()))
	if g.guests != nil && cfg.VM != nil {
		left = errors.Join(left, g.guests.ports.reload(cfg.VM.Ports))
	}
	if keys := config.NeedRestart(g.cfg, cfg); len(keys) > 0 {
		left = errors.Join(left, fmt.Errorf("restart the gateway to change %s", strings.Join(keys, ", ")))
	}
	if left != nil {
		return fmt.Errorf("%w: %w", ErrInPart, left)
	}
	return nil
}

// setKey notes the key that the tunnel has now. Fallback routes are known by it.
func (g *Gateway) setKey(key tunnel.Key) error {
	if key.Fingerprint() == g.key.Fingerprint() {
		return nil
	}
	g.key = key
	g.log.Info("the gateway has another key", "fingerprint", key.Fingerprint())
	if g.device == nil {
		return nil
	}
	return g.device.SetFallback(g.fallback())
}

// setPeers makes the peers and the routes those of a configuration, whose peers the tunnel
// has. Routes are added before others are removed, so that what lies behind a peer before and
// after has no moment in which it leaves by another route.
func (g *Gateway) setPeers(cfg *Config) (all error) {
	g.routes.Lock()
	defer g.routes.Unlock()
	for _, p := range g.sortedPeers() {
		if !slices.ContainsFunc(cfg.Peers, func(pc Peer) bool { return pc.Name == p.name }) {
			g.removePeer(p)
		}
	}
	want := make(map[netip.Prefix]bool)
	for i := range cfg.Peers {
		p, err := g.putPeer(&cfg.Peers[i], cfg)
		if err != nil {
			return errors.Join(all, err)
		}
		for _, a := range cfg.Peers[i].Allowed {
			want[a.Prefix] = true
			all = errors.Join(all, g.putRoute(a.Prefix, p))
		}
	}
	for prefix := range g.router.table.Load().All() {
		if !want[prefix] {
			all = errors.Join(all, g.dropRoute(prefix))
		}
	}
	return all
}
