package engine

import (
	"context"

	"sheaf/engine/internal/lane"
	"sheaf/tunnel"
)

// A peerSum adds up the counters and the memory of many peers, for the summary metrics.
type peerSum struct {
	// own holds the fields that belong to neither the transport nor the lanes.
	own   PeerStatus
	usage tunnel.Usage
	lanes [tunnel.NumClasses]lane.Sum
}

func (s *peerSum) add(peers []*peer) {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	for _, p := range peers {
		refused, memory := p.refused.load(), p.budget.Status()
		s.own.Refusals.Source += refused.Source
		s.own.Refusals.Reach += refused.Reach
		s.own.Refusals.Rate += refused.Rate
		s.own.Throttled += p.meter.Throttled()
		s.own.Memory.Received += memory.Received
		s.own.Memory.Sent += memory.Sent
		s.own.Memory.Budget += memory.Budget
		s.own.Memory.Ended += memory.Ended
		s.usage.Add(new(p.tunnel.Usage()))
		for class, l := range p.lanes {
			s.lanes[class].Add(l, ctx.Done())
		}
	}
}

// counters returns an independent copy without the memory that the peers hold.
func (s *peerSum) counters() *peerSum {
	c := &peerSum{own: s.own, usage: s.usage}
	c.own.Memory = PeerMemory{Ended: s.own.Memory.Ended}
	for class := range s.lanes {
		c.lanes[class] = s.lanes[class].Clone()
	}
	return c
}

// status presents the sum as a peer without a name.
func (s *peerSum) status() PeerStatus {
	var lanes [tunnel.NumClasses]*lane.Snapshot
	for class := range lanes {
		lanes[class] = s.lanes[class].Snapshot(tunnel.Class(class))
	}
	sum := s.own
	reportTraffic(&sum, lanes, s.usage)
	return sum
}
