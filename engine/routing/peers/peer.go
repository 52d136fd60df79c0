// Package peers holds what a gateway keeps for each peer, and runs the peers' lanes.
// A [Set] is the only list of peers: the tunnel and both packet paths look peers up in it.
package peers

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"

	"sheaf/engine/adoption/adoptrelay"
	"sheaf/engine/bill/ledger"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/health"
	"sheaf/engine/lane"
	"sheaf/engine/limit"
	"sheaf/engine/limit/tablesize"
	"sheaf/engine/observe"
	"sheaf/engine/observe/logins"
	"sheaf/engine/packet/prefixmap"
	"sheaf/engine/split"
	"sheaf/engine/split/conntrack"
	"sheaf/engine/status"
	"sheaf/internal/base/recent"
	"sheaf/tunnel"
)

// Peer is everything that the gateway keeps for one other gateway. Each field is either constant or
// safe for concurrent use.
type Peer struct {
	Name     string
	Clock    Clock
	Tunnel   *tunnel.Peer
	Lanes    [tunnel.NumClasses]*lane.Lane
	Mismatch lane.Mismatch
	Role     Role
	Settings settings.Link
	Split    *split.Peer
	// PacketMode holds the TCP connections that do not use split mode.
	PacketMode conntrack.Table
	siteSplit  atomic.Pointer[siteSplit]
	offerMu    sync.Mutex // offerMu serialises calls to offerSplit.

	// These fields limit what the peer may do. Reach is nil until Configure is called.
	Reach    atomic.Pointer[config.Reach]
	Adopted  adoptrelay.Site
	Outgoing limit.Outgoing
	Meter    limit.Meter
	Budget   *limit.Budget

	// These two are the exception. The outbound path's lock guards ICMPReserve, and the lock of the
	// inbound path's rejecter guards RejectReserve.
	ICMPReserve, RejectReserve limit.Bucket

	// PrefixMap holds nil unless the peer's addresses are translated. The lanes carry them untranslated.
	PrefixMap atomic.Pointer[prefixmap.Map]

	// These fields feed package report.
	Refused       Refusals
	Devices       observe.Devices
	Roles         observe.Roles
	Symptoms      observe.Symptoms
	Attempts      observe.Attempts
	Logins        logins.Table
	Locators      observe.Locators
	Usage         observe.Usage
	Drops         observe.Drops
	Loss          observe.Loss
	Growth        recent.Window
	EndpointFault atomic.Pointer[string]
	// Bypass has the evidence on the connections that pass beside the tunnel. With nil, there is no verdict on them.
	Bypass atomic.Pointer[health.Bypass]

	carried   sharedCounter
	lastHeard observe.LastHeard
	siteBasis atomic.Pointer[basis]
	expected  atomic.Pointer[Expectations]

	// IsBehindPeer reports whether an address is in the subnets of any peer of the set.
	IsBehindPeer func(netip.Addr) bool

	// ledger is the set's. Its lock guards billMeter.
	ledger    *ledger.Ledger
	billMeter ledger.Meter
}

// Role is what failover has decided for one peer.
type Role struct {
	// Group is nil unless the peer is one of several hubs.
	Group atomic.Pointer[Group]
	// Spare is true if another hub of the group is selected.
	Spare atomic.Bool
	// Tunnelled is true if routes that follow the peer belong in the kernel.
	Tunnelled atomic.Bool
}

// A Group holds the peers that have the same group key. It is replaced when they change.
type Group struct {
	Name string
	// Hubs is in order of preference.
	Hubs []*Peer
}

// Equivalents returns the hubs of p's group, or only p. The result must not be modified.
func (p *Peer) Equivalents() []*Peer {
	if g := p.Role.Group.Load(); g != nil {
		return g.Hubs
	}
	return []*Peer{p}
}

// Refusals counts the packets that the inbound path drops.
type Refusals struct{ Source, Reach, Rate atomic.Uint64 }

// Load returns the counts.
func (r *Refusals) Load() status.Refusals {
	return status.Refusals{Source: r.Source.Load(), Reach: r.Reach.Load(), Rate: r.Rate.Load()}
}

// Configure applies the limits of the peer's table, with defaults from cfg.
func (p *Peer) Configure(cfg *config.Config, table *config.Peer) error {
	reach, err := config.ParseReach(setkeys.AccessOf(cfg, table.Site).Reach(table.Reach))
	if err != nil {
		return err
	}
	prefixMap, err := config.PeerMap(table)
	if err != nil {
		return err
	}
	p.PrefixMap.Store(prefixMap)
	rate := config.PeerRate(cfg, table)
	p.Meter.SetRate(limit.Rate{
		Packets: rate.Packets,
		Bytes:   rate.Bytes,
		CPU:     rate.Processor,
		Burst:   rate.Burst.Duration,
	})
	p.Budget.SetSize(cmp.Or(table.Memory, cfg.Memory.Peer), config.Sizes(cfg))
	p.Reach.Store(&reach)
	p.configureVerdicts(cfg, table)
	if p.Split == nil {
		return nil
	}
	p.Split.SetMemory(cmp.Or(table.Memory, cfg.Memory.Peer, tablesize.DefaultBudget))
	return p.configureSplit(cfg, table)
}

// Fault returns why a lane is down, or nil if all lanes are up.
func (p *Peer) Fault() error {
	now := p.Clock.Now()
	for _, l := range p.Lanes {
		if err := l.Fault(now); err != nil {
			return fmt.Errorf("%v lane: %w", l.Class, err)
		}
	}
	return nil
}

// Probe blocks while the peer's connection, its split connections or one of its lanes is stuck.
func (p *Peer) Probe() {
	p.Tunnel.Status()
	p.Split.Health()
	for _, l := range p.Lanes {
		l.Probe()
	}
}

// Ping measures all lanes concurrently.
func (p *Peer) Ping(ctx context.Context) status.Ping {
	result := status.Ping{Lanes: make([]status.LanePing, len(p.Lanes))}
	var errs [tunnel.NumClasses]error
	var all sync.WaitGroup
	for i, l := range p.Lanes {
		all.Go(func() { result.Lanes[i].RTT, errs[i] = l.Ping(ctx) })
	}
	all.Wait()
	for i, err := range errs {
		result.Lanes[i].Class = tunnel.Class(i).String()
		if err != nil {
			result.Lanes[i].Error = err.Error()
		} else {
			result.Link = p.Tunnel.LatestRTT()
		}
	}
	if link := p.Tunnel.Status(); link.Connected {
		result.Carrier = link.Carrier.String()
		result.About = p.Lanes[tunnel.ClassMessages].About()
	}
	return result
}

// CheckForClone warns if a Hello shows that two gateways use the peer's key.
func (p *Peer) CheckForClone(instance [8]byte, log *slog.Logger) {
	link := p.Tunnel.Status()
	if link.Remote == nil || instance == [8]byte{} { // The peer has gone, or it is only a diagnostic tool.
		return
	}
	p.Symptoms.SetKey(link.Fingerprint)
	if at := p.Symptoms.Hello(p.Clock.Now(), instance, link.Remote.String(), link.Dialed); at != nil {
		log.Warn("cloned key: two gateways keep replacing each other's connection; give each its own key",
			"peer", p.Name, "one", at[0], "other", at[1])
	}
}
