package peers

import (
	"cmp"
	"context"

	"sheaf/engine/lane"
	"sheaf/engine/split/estimate"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A Sum adds up the counters and the memory of many peers, for the summary metrics.
type Sum struct {
	// own holds the fields that belong to neither the transport nor the lanes.
	own   status.Peer
	usage tunnel.Usage
	plain estimate.Volume
	lanes [tunnel.NumClasses]lane.Sum
}

// Add adds the present values of the given peers.
func (s *Sum) Add(peers []*Peer) {
	ctx, cancel := context.WithTimeout(context.Background(), snapshotTimeout)
	defer cancel()
	for _, p := range peers {
		refused := p.Refused.Load()
		memory := p.Budget.Status()
		s.own.Refusals.Source += refused.Source
		s.own.Refusals.Reach += refused.Reach
		s.own.Refusals.Rate += refused.Rate
		s.own.Throttled += p.Meter.Throttled()
		s.own.Memory.Received += memory.Received
		s.own.Memory.Sent += memory.Sent
		s.own.Memory.Budget += memory.Budget
		s.own.Memory.Ended += memory.Ended
		s.addSplit(p.splitStatus())
		s.plain.Add(p.plainBytes())
		s.usage.Add(new(p.Tunnel.Usage()))
		for class, l := range p.Lanes {
			l.AddTo(&s.lanes[class], ctx.Done())
		}
	}
}

func (s *Sum) addSplit(split *status.Split) {
	if split == nil {
		return
	}
	sum := *cmp.Or(s.own.Split, new(status.Split))
	sum.Connections += split.Connections
	sum.LocalKeepalives += split.LocalKeepalives
	sum.PacketMode += split.PacketMode
	sum.Reserved += split.Reserved
	sum.Add(split.SplitCounters)
	s.own.Split = &sum
}

// Counters returns an independent copy without the memory that the peers hold.
func (s *Sum) Counters() *Sum {
	c := &Sum{own: s.own, usage: s.usage, plain: s.plain}
	c.own.Memory = status.PeerMemory{Ended: s.own.Memory.Ended}
	if split := s.own.Split; split != nil {
		c.own.Split = &status.Split{SplitCounters: split.SplitCounters}
	}
	for class := range s.lanes {
		c.lanes[class] = s.lanes[class].Clone()
	}
	return c
}

// Status presents the sum as a peer without a name.
func (s *Sum) Status() status.Peer {
	var lanes [tunnel.NumClasses]*lane.Snapshot
	for class := range lanes {
		lanes[class] = s.lanes[class].Snapshot(tunnel.Class(class))
	}
	sum := s.own
	reportTraffic(&sum, lanes, s.usage, s.plain)
	return sum
}
