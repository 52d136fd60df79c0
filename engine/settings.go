package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"

	"sheaf/engine/config"
	"sheaf/engine/internal/fleet/settings"
	"sheaf/engine/internal/host/underlay"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// WithHubSettings returns the configuration with which a site would start: its own, with the settings
// that it has stored from its hub. Without settings_from, or after an error, that is cfg itself.
func WithHubSettings(cfg *Config) (*Config, error) {
	if cfg.SettingsFrom == "" {
		return cfg, nil
	}
	site, err := settings.Open(config.Normalize(cfg), describeHost(cfg.TUN != nil), slog.New(slog.DiscardHandler))
	if err != nil {
		return cfg, err
	}
	return site.Config(), nil
}

// describeHost returns a function that describes this machine. Its networks matter only if the gateway
// installs routes.
func describeHost(routes bool) func() settings.Host {
	return func() settings.Host {
		host := settings.Host{HasStack: netstack.HasStack}
		if !routes {
			return host
		}
		host.LANs, host.Routers = underlay.LANs()
		host.Containers = underlay.Containers()
		all, _ := net.InterfaceAddrs() // Adding a route checks for the worst conflicts again.
		for _, a := range all {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				host.Addresses = append(host.Addresses, p.Addr())
			}
		}
		return host
	}
}

// openSite adds the stored settings of the hub to the configuration, if the gateway accepts any.
func (g *Gateway) openSite() {
	if g.own.SettingsFrom == "" {
		return
	}
	var err error
	if g.site, err = settings.Open(g.own, describeHost(g.own.TUN != nil && g.local.main == nil), g.log); err != nil {
		g.log.Warn("starting without the hub's stored settings", "err", err)
	}
	g.cfg = g.site.Config()
	g.local.cfg = g.cfg
}

// startRoster applies the peers. A route from the hub that the host now rejects must not keep the site
// from starting, because only the hub can withdraw it.
func (g *Gateway) startRoster() error {
	err := g.roster.Start(g.tunnel, g.peers, g.routes, g.failover)
	if g.site == nil {
		return err
	}
	g.site.Start(siteGateway{g})
	if err != nil && g.site.Status() != nil {
		g.log.Error("cannot install all routes", "err", err)
		return nil
	}
	return err
}

// startSite follows the hub's settings, and returns the function that ends that and waits for it.
func (g *Gateway) startSite() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var site sync.WaitGroup
	if g.site != nil {
		site.Go(func() { g.site.Run(ctx, &g.reloadMu) })
	}
	return func() {
		cancel()
		site.Wait()
	}
}

// reloadPeers gives the roster a new configuration of the gateway's own. The caller holds reloadMu.
func (g *Gateway) reloadPeers(cfg *Config, key tunnel.Key) (applied bool, err error) {
	if g.site == nil {
		return g.roster.Reload(cfg, key)
	}
	if cfg.SettingsFrom != g.own.SettingsFrom {
		return false, errors.New("restart the gateway to change settings_from")
	}
	// These keys need a restart, so the hub's settings must not carry them into effect.
	c := new(*cfg)
	c.TLS, c.TUN = g.own.TLS, g.own.TUN
	g.site.Reload(c, func(merged *Config) bool {
		applied, err = g.roster.Reload(merged, key)
		return applied
	})
	return applied, err
}

// siteGateway implements [settings.Gateway]. The caller holds reloadMu, except for Verify.
type siteGateway struct{ *Gateway }

func (g siteGateway) Hub(name string) (*settings.Link, *tunnel.Peer) {
	if p := g.peers.ByName(name); p != nil {
		return &p.Settings, p.Tunnel
	}
	return nil, nil
}

func (g siteGateway) Verify(ctx context.Context, hub *config.Peer) error {
	return g.tunnel.Verify(ctx, config.TunnelPeer(hub))
}

func (g siteGateway) Apply(cfg *Config) (err error) {
	if !reflect.DeepEqual(cfg.Peers, g.site.Config().Peers) { // A reload would undo "sheaf route add".
		if err := displacedPeerFile(g.site.Config(), cfg); err != nil {
			return fmt.Errorf("%w: %w", settings.ErrUnchanged, err)
		}
		var applied bool
		applied, err = g.roster.Reload(cfg, g.key)
		if !applied {
			return fmt.Errorf("%w: %w", settings.ErrUnchanged, err)
		}
	}
	return errors.Join(err, g.configureDelays(cfg))
}

// displacedPeerFile returns the fault of a peer file that only the next configuration conflicts with. A
// reload would let the hubs' tables win against it.
func displacedPeerFile(current, next *Config) error {
	_, known := InspectPeers(current)
	_, faults := InspectPeers(next)
	for _, fault := range faults {
		if !slices.ContainsFunc(known, func(err error) bool { return err.Error() == fault.Error() }) {
			return fault
		}
	}
	return nil
}
