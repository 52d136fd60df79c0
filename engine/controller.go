package engine

import (
	"cmp"
	"slices"
	"time"

	"sheaf/engine/internal/status"
)

// controller adds the methods that [admin.Controller] needs beyond the public API.
type controller struct{ *Gateway }

func (c controller) Overview() Status       { return c.overview() }
func (c controller) PeerSum() PeerStatus    { return c.peers.sum() }
func (c controller) InspectRoutes() []Route { return c.routes.inspect() }
func (c controller) Ready() error           { return cmp.Or(c.drainer.ready(), c.peers.ready()) }

func (c controller) History() []status.Sample {
	return c.history.Samples(c.clock.now(), time.Now(), c.totals())
}

func (c controller) Peers(sel status.Selection) ([]PeerStatus, error) {
	if len(sel.Peers) == 0 {
		return c.peerStatuses(c.peers.sorted(), sel.OmitUnusedLanes), nil
	}
	var peers []*peer
	for _, name := range slices.Compact(slices.Sorted(slices.Values(sel.Peers))) {
		p, err := c.peers.find(name)
		if err != nil {
			return nil, err
		}
		peers = append(peers, p)
	}
	return c.peerStatuses(peers, sel.OmitUnusedLanes), nil
}

func (c controller) PeerSummaries() []PeerSummary {
	peers := c.peers.All()
	rows := make([]PeerSummary, len(peers))
	for i, p := range peers {
		rows[i] = p.summary(c.peers.Allowed(p))
	}
	return rows
}

func (c controller) SyncPeer(name string) (present bool, err error) {
	err = c.roster.sync(name)
	return c.peers.ByName(name) != nil, err
}
