package engine

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"sheaf/engine/adoption/adoptrelay"
	"sheaf/engine/config/binding"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/routing/adopted"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/split"
	"sheaf/tunnel"
)

// currentConfig is the configuration as reloads and the hub change it.
type currentConfig struct {
	// own is the gateway's own configuration at start-up.
	own *Config

	// mu serialises the changes, and guards the fields below.
	mu       sync.Mutex
	reloaded *Config        // reloaded is own, as the last reload has changed it.
	fromHub  *settings.Site // fromHub is nil without settings_from.
	key      tunnel.Key
	logLevel *slog.LevelVar // logLevel is nil until SetLogLevelVar is called.
}

// newCurrentConfig adds the stored settings of the hub, if the gateway accepts any.
func newCurrentConfig(own *Config, key tunnel.Key, opensPorts bool, log *slog.Logger) *currentConfig {
	c := &currentConfig{own: own, reloaded: own, key: key}
	if own.SettingsFrom != "" {
		var err error
		if c.fromHub, err = settings.Open(own, settings.DescribeHost(own.TUN != nil && opensPorts), log); err != nil {
			log.Warn("starting without the hub's stored settings", "err", err)
		}
	}
	return c
}

// inEffect returns the reloaded configuration with the hub's settings. The caller holds mu.
func (c *currentConfig) inEffect() *Config {
	if c.fromHub != nil {
		return c.fromHub.Config()
	}
	return c.reloaded
}

// liveConfig applies the current configuration to the parts that packets pass through. A reload, a hub's settings and
// a new address of an adopted server all take effect through it.
type liveConfig struct {
	*env
	*currentConfig
	roster      *routes.Roster
	decryption  *decryption
	relay       *adoptrelay.Hub
	termination *termination
	peers       *peers.Set
	outbound    *outbound
	// setDelays applies the profile and the batching delays to the lanes and the tunnel.
	setDelays func(*Config)
	bindings  atomic.Pointer[[]string] // bindings is the protocols key in effect.
}

// reloadPeers gives the roster a new configuration of the gateway's own. The caller holds mu.
func (l *liveConfig) reloadPeers(cfg *Config, key tunnel.Key) (applied bool, err error) {
	if l.fromHub == nil {
		return l.roster.Reload(cfg, key)
	}
	if cfg.SettingsFrom != l.own.SettingsFrom {
		return false, errors.New("restart the gateway to change settings_from")
	}

	// These keys need a restart, so the hub's settings must not carry them into effect.
	c := new(*cfg)
	c.TLS = l.own.TLS
	c.TUN = l.own.TUN
	l.fromHub.Reload(c, func(merged *Config) bool {
		applied, err = l.roster.Reload(merged, key)
		return applied
	})
	return applied, err
}

// configureDelays applies the profile, the batching delays, the protocols and split mode. The caller holds mu.
func (l *liveConfig) configureDelays(cfg *Config) error {
	l.setDelays(cfg)
	return l.configureBrokers(cfg)
}

// configureBrokers applies the port bindings of the configuration in effect to the parsers, the choice of lanes
// and split mode.
func (l *liveConfig) configureBrokers(cfg *Config) error {
	bindings := cfg.Bindings()
	byHub, decryptedByHub := adopted.AtHub(cfg)
	here := l.relay.Servers()
	if err := binding.Apply(l.protocols, append(binding.Auto(portsOf(byHub, here)), bindings...)); err != nil {
		return err
	}
	l.bindings.Store(&bindings)

	l.peers.FollowOwnSettings(cfg)
	l.decryption.setAdopted(decryptedByHub, l.peers)

	decrypted := l.decryption.keys.ServerPorts()
	addedTo := func(base []string) []uint16 {
		return slices.DeleteFunc(binding.NewPorts(bindings, base), func(port uint16) bool {
			return slices.Contains(decrypted, port)
		})
	}
	ports := split.Ports{
		All:          slices.Concat(binding.Ports(bindings), decrypted),
		FromHub:      addedTo(l.reloaded.Bindings()),
		ForSites:     addedTo(cfg.Protocols),
		AdoptedByHub: byHub,
		AdoptedHere:  here,
	}

	l.outbound.setBrokerPorts(slices.Concat(ports.All, portsOf(byHub, here)))
	return l.termination.configure(cfg, ports)
}

// followAdopted keeps the addresses of the adopted servers up to date until ctx ends.
func (l *liveConfig) followAdopted(ctx context.Context) { l.relay.Run(ctx, l.reassignAdopted) }

// settleAdopted looks up the servers that have just been adopted. The caller must not hold mu.
func (l *liveConfig) settleAdopted() { l.relay.Settle(context.Background(), l.reassignAdopted) }

// reassignAdopted passes changed addresses to the parsers, to split mode and to the sites.
func (l *liveConfig) reassignAdopted() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, err := range []error{l.configureBrokers(l.inEffect()), l.roster.Reassign()} {
		if err != nil {
			l.log.Warn("cannot apply the addresses of the adopted servers", "err", err)
		}
	}
}

func portsOf(servers ...[]netip.AddrPort) (ports []uint16) {
	for _, server := range slices.Concat(servers...) {
		ports = append(ports, server.Port())
	}
	return ports
}
