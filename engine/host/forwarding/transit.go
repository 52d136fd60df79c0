package forwarding

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/host/hostnet"
	"sheaf/internal/base/lifecycle"
	"sheaf/netstack/tun"
)

// lansLifetime is how long the list of LANs is used without a reload. A peer's file can name a LAN too.
const lansLifetime = time.Minute

// A TransitConfig connects a [Transit] to its gateway.
type TransitConfig struct {
	// Tunnel is the name of the TUN interface.
	Tunnel string
	// File is the path of the gateway's configuration, or "".
	File string
	// Current returns the configuration and the peers that are in effect.
	Current func() (*config.Config, []config.Peer)
	// IsOwn reports whether an address belongs to this host.
	IsOwn    func(netip.Addr) bool
	Firewall *Firewall
	Log      *slog.Logger
}

// A Transit keeps the host forwarding between the TUN interface and the named LANs, and reports what stops those packets.
// Its methods do nothing if it is nil.
type Transit struct {
	cfg      TransitConfig
	keeper   *Keeper
	firewall *FirewallWatch
	// stopWatch ends the kernel's announcements of changed settings.
	stopWatch func()

	// mu guards lans, which is used until expiry.
	mu     sync.Mutex
	lans   []netip.Prefix
	expiry time.Time
}

// NewTransit applies the saved forwarding settings.
func NewTransit(cfg TransitConfig) *Transit {
	t := &Transit{cfg: cfg}
	host := KeeperConfig{
		Root:    "/",
		Tunnel:  cfg.Tunnel,
		LANs:    t.namedLANs,
		Network: hostnet.ReadNetwork,
		Log:     cfg.Log,
	}
	t.keeper = NewKeeper(host)
	drops := func(lan netip.Prefix) error { return cfg.Firewall.Drops(cfg.Tunnel, lan, netip.AddrPort{}) }
	t.firewall = NewFirewallWatch(host, drops)
	t.stopWatch = tun.WatchForwarding(t.keeper.Wake)
	return t
}

func (t *Transit) namedLANs() []netip.Prefix {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Now().Before(t.expiry) {
		return t.lans
	}

	var facts configedit.JoinFacts
	if file := t.cfg.File; file != "" {
		facts, _ = configedit.ReadJoinFacts(file) // Doctor reports an error, and reach usually names the same LANs.
	}
	cfg, peers := t.cfg.Current()
	isOwn := func(p netip.Prefix) bool { return p.IsSingleIP() && t.cfg.IsOwn(p.Addr()) }
	t.lans = NamedBy(cfg, peers, facts.Note, isOwn).LANs
	t.expiry = time.Now().Add(lansLifetime)
	return t.lans
}

// Run keeps the settings and watches the firewall until ctx ends.
func (t *Transit) Run(ctx context.Context) {
	if t != nil {
		lifecycle.RunAll(ctx, t.keeper.Run, t.firewall.Run)
	}
}

// Poll looks for the changes that nothing announces.
func (t *Transit) Poll() {
	if t != nil {
		t.keeper.Wake()
		t.firewall.Wake()
	}
}

// Changed is called after a change of the configuration, or of the host's interfaces, addresses or routes.
func (t *Transit) Changed() {
	if t == nil {
		return
	}
	t.mu.Lock()
	t.expiry = time.Time{}
	t.mu.Unlock()

	t.keeper.HostChanged()
}

// Faults returns why the host does not forward for a LAN.
func (t *Transit) Faults() []string {
	if t == nil {
		return nil
	}
	return append(t.keeper.Faults(), t.firewall.Faults()...)
}

// Close may be called more than once.
func (t *Transit) Close() {
	if t != nil {
		t.stopWatch()
	}
}
