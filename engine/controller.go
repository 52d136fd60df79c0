package engine

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/internal/routing/peers"
	"sheaf/engine/internal/routing/trial"
	"sheaf/engine/status"
	"sheaf/internal/store/setkeys"
)

// controller adds the methods that [admin.Controller] needs beyond the public API.
type controller struct{ *Gateway }

func (c controller) Overview() Status       { return c.overview() }
func (c controller) PeerSum() PeerStatus    { return c.peers.Sum() }
func (c controller) InspectRoutes() []Route { return c.routes.Inspect() }
func (c controller) Ready() error           { return cmp.Or(c.drainer.Ready(), c.peers.Ready()) }

func (c controller) FindBypass()   { c.findBypass() }
func (c controller) RefreshNames() { c.names.Refresh() }

func (c controller) History() []status.Sample {
	return c.history.Samples(c.clock.Now(), time.Now(), c.peers.Totals())
}

func (c controller) Peers(sel status.Selection) ([]PeerStatus, error) {
	if len(sel.Peers) == 0 {
		return c.peers.Statuses(c.peers.Sorted(), c.cfg.TUN, sel.OmitUnusedLanes), nil
	}
	var selected []*peers.Peer
	for _, name := range slices.Compact(slices.Sorted(slices.Values(sel.Peers))) {
		p, err := c.peers.Find(name)
		if err != nil {
			return nil, err
		}
		selected = append(selected, p)
	}
	return c.peers.Statuses(selected, c.cfg.TUN, sel.OmitUnusedLanes), nil
}

func (c controller) PeerSummaries() []PeerSummary {
	peers := c.peers.All()
	rows := make([]PeerSummary, len(peers))
	for i, p := range peers {
		rows[i] = p.Summary(c.peers.Allowed(p))
		rows[i].Addresses = c.peers.TunnelAddresses(rows[i].Allowed)
	}
	return rows
}

func (c controller) RemovedPeers() []PeerSummary { return c.peers.Bills.Removed() }

func (c controller) SyncPeer(name string) (present bool, err error) {
	err = c.roster.Sync(name)
	c.adoption.Settle(context.Background())
	return c.peers.ByName(name) != nil, err
}

func (c controller) Settings(name string) (status.SettingList, error) {
	c.reloadMu.Lock()
	defer c.reloadMu.Unlock()
	var peer *Peer
	if name != "" {
		peer = c.roster.Lookup(name)
		if peer == nil {
			return status.SettingList{}, fmt.Errorf("the running gateway has no peer %q", name)
		}
	}
	return status.SettingList{Local: setkeys.DescribeLocal(c.reloaded, c.inEffect()), Sites: setkeys.Describe(c.reloaded, peer)}, nil
}

func (c controller) Reconnect(ctx context.Context, name string) (status.Reconnection, error) {
	return c.reconnect(ctx, name)
}

func (c controller) TryTLS(ctx context.Context, client netip.Addr, server netip.AddrPort, serverName string) (Trial, error) {
	return trial.Handshake(ctx, c.trialParts(), client, server, serverName)
}
