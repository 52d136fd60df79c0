package engine

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/config/configedit"
	"sheaf/engine/host/forwarding"
	"sheaf/engine/host/hostnet"
	"sheaf/engine/routing/routes"
	"sheaf/internal/base/lifecycle"
	"sheaf/netstack/tun"
)

// lansLifetime is how long the list of LANs is used without a reload. A peer's file can name a LAN too.
const lansLifetime = time.Minute

// transit keeps the host forwarding between the TUN interface and the named LANs, and reports what stops those packets.
// Its methods do nothing if it is nil.
type transit struct {
	*env
	roster   *routes.Roster
	keeper   *forwarding.Keeper
	firewall *forwarding.FirewallWatch
	// stopWatch ends the kernel's announcements of changed settings.
	stopWatch func()

	// mu guards lans, which is used until expiry.
	mu     sync.Mutex
	lans   []netip.Prefix
	expiry time.Time
}

// newTransit applies the saved forwarding settings. It returns nil without a TUN interface.
func newTransit(path *packetPath, roster *routes.Roster, firewall *firewall) *transit {
	iface := path.local.tun
	if iface == nil {
		return nil
	}

	t := &transit{env: path.env, roster: roster}
	cfg := forwarding.KeeperConfig{
		Root:    "/",
		Tunnel:  iface.Name(),
		LANs:    t.namedLANs,
		Network: hostnet.ReadNetwork,
		Log:     t.log,
	}
	t.keeper = forwarding.NewKeeper(cfg)
	drops := func(lan netip.Prefix) error { return firewall.drops(iface.Name(), lan, netip.AddrPort{}) }
	t.firewall = forwarding.NewFirewallWatch(cfg, drops)
	t.stopWatch = tun.WatchForwarding(t.keeper.Wake)
	return t
}

func (t *transit) namedLANs() []netip.Prefix {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Now().Before(t.expiry) {
		return t.lans
	}

	var facts configedit.JoinFacts
	if file := t.cfg.File(); file != "" {
		facts, _ = configedit.ReadJoinFacts(file) // Doctor reports an error, and reach usually names the same LANs.
	}
	cfg, peers := t.roster.Current()
	isOwn := func(p netip.Prefix) bool { return p.IsSingleIP() && t.router.IsOwn(p.Addr()) }
	t.lans = forwarding.NamedBy(cfg, peers, facts.Note, isOwn).LANs
	t.expiry = time.Now().Add(lansLifetime)
	return t.lans
}

// Run keeps the settings and watches the firewall until ctx ends.
func (t *transit) Run(ctx context.Context) {
	if t != nil {
		lifecycle.RunAll(ctx, t.keeper.Run, t.firewall.Run)
	}
}

// poll looks for the changes that nothing announces.
func (t *transit) poll() {
	if t != nil {
		t.keeper.Wake()
		t.firewall.Wake()
	}
}

// changed is called after a change of the configuration, or of the host's interfaces, addresses or routes.
func (t *transit) changed() {
	if t == nil {
		return
	}
	t.mu.Lock()
	t.expiry = time.Time{}
	t.mu.Unlock()

	t.keeper.HostChanged()
}

// Faults returns why the host does not forward for a LAN.
func (t *transit) Faults() []string {
	if t == nil {
		return nil
	}
	return append(t.keeper.Faults(), t.firewall.Faults()...)
}

// Close may be called more than once.
func (t *transit) Close() {
	if t != nil {
		t.stopWatch()
	}
}
