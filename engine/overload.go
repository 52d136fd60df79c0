package engine

import (
	"time"

	"sheaf/engine/config"
	"sheaf/engine/limit"
	"sheaf/internal/base/connmem"
	"sheaf/netstack"
	"sheaf/tunnel"
)

const (
	// fullRetry is how long a site leaves a hub alone that has no memory for it.
	fullRetry = time.Minute
	// crowdedRetention is how long a silent peer keeps its connection while memory is short.
	crowdedRetention = time.Hour
)

// limitMemory applies the configured limits. A connection that ends in the gateway counts in two of them, and
// the buffers of a busy one add up to 2 MiB. The figures for sizing a hub in docs/hubs.md derive from these:
//
//	connection                                       counts in memory.process  reserves in memory.connections
//	split mode (and 20 KiB of memory.peer)           56 KiB                    about 100 KiB
//	  at a hub with an adopted broker's certificate  64 KiB                    76 KiB
//	    with device_addresses                        88 KiB                    about 100 KiB
//	  the same if TLS ends at the hub                96 KiB                    124 KiB
//	    with device_addresses                        120 KiB                   124 KiB
//	userspace mode                                   43 KiB                    64 KiB, or 192 KiB for a UDP flow
//	TLS termination or an upstream                   75 KiB, 107 KiB for both  112 KiB
//
// Beside the tables that memory.peer bounds, each peer needs tables of the same size for sending, its queues,
// and up to 6 MiB of QUIC buffers. A transfer adds up to 4 MiB for each lane and direction.
func limitMemory(budget *limit.ProcessBudget, cfg config.Memory) {
	if cfg.Connections == 0 {
		budget.SetDefaultPool(2 * netstack.DefaultMemory) // That is the default for split mode and for the local stack.
	} else {
		budget.SetDefaultPool(connmem.Unlimited) // Both apply the key themselves.
	}
	budget.SetLimit(cfg.Process)
}

// reserveMemory returns a deferral if there is no memory for a peer that wants to connect.
func (p *packetPath) reserveMemory(link *tunnel.Peer) *tunnel.Deferral {
	if peer := p.peers.ByName(link.Name()); peer == nil || peer.Budget.Admit() { // The tunnel refuses a removed peer.
		return nil
	}
	p.log.Warn("refusing further peers: the memory limit is reached; raise memory.process or add a hub",
		"limit", p.memory.Status().Limit)
	return &tunnel.Deferral{Reason: tunnel.ReasonFull, RetryAfter: fullRetry}
}

// reclaimMemory releases the reservations, queue buffers and table entries that are no longer used. If memory is
// short, it also ends the connections of peers that have long been silent.
func (p *packetPath) reclaimMemory() {
	p.memory.Expire(p.clock.Now())

	crowded := p.memory.Crowded()
	for _, peer := range p.peers.Active() {
		if crowded && isAsleep(peer.Tunnel.Status()) {
			p.log.Info("dropping the connection of a silent peer to make room", "peer", peer.Name)
			peer.Tunnel.Reconnect()
		}

		for _, l := range peer.Lanes {
			l.Queue.Trim()
		}
		peer.PacketMode.Trim(p.clock.Now())
	}
}

func isAsleep(s tunnel.PeerStatus) bool {
	return s.State == tunnel.StateSilent && time.Since(s.Since) > crowdedRetention
}
