package peers

import (
	"cmp"
	"context"
	"time"

	"sheaf/engine/lane"
	"sheaf/engine/split/estimate"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// SnapshotTimeout is how long a report waits in total for lanes that are busy with a frame. Normal
// frames take a few milliseconds at most, but a peer can send expensive ones.
const SnapshotTimeout = 100 * time.Millisecond

// A Sum adds up the counters and the memory of many peers, for the summary metrics.
type Sum struct {
	// Own holds the fields that belong to neither the transport nor the lanes.
	Own   status.Peer
	Usage tunnel.Usage
	Plain estimate.Volume
	Lanes [tunnel.NumClasses]lane.Sum
}

// Add adds the present values of the given peers.
func (s *Sum) Add(peers []*Peer) {
	ctx, cancel := context.WithTimeout(context.Background(), SnapshotTimeout)
	defer cancel()
	for _, p := range peers {
		refused := p.Refused.Load()
		memory := p.Budget.Status()
		s.Own.Refusals.Source += refused.Source
		s.Own.Refusals.Reach += refused.Reach
		s.Own.Refusals.Rate += refused.Rate
		s.Own.Throttled += p.Meter.Throttled()
		s.Own.Memory.Received += memory.Received
		s.Own.Memory.Sent += memory.Sent
		s.Own.Memory.Budget += memory.Budget
		s.Own.Memory.Ended += memory.Ended
		s.addSplit(p.SplitStatus())
		s.Plain.Add(p.PlainBytes())
		s.Usage.Add(new(p.Tunnel.Usage()))
		for class, l := range p.Lanes {
			l.AddTo(&s.Lanes[class], ctx.Done())
		}
	}
}

func (s *Sum) addSplit(split *status.Split) {
	if split == nil {
		return
	}
	sum := *cmp.Or(s.Own.Split, new(status.Split))
	sum.Connections += split.Connections
	sum.LocalKeepalives += split.LocalKeepalives
	sum.PacketMode += split.PacketMode
	sum.Reserved += split.Reserved
	sum.Add(split.SplitCounters)
	s.Own.Split = &sum
}

// Counters returns an independent copy without the memory that the peers hold.
func (s *Sum) Counters() *Sum {
	c := &Sum{Own: s.Own, Usage: s.Usage, Plain: s.Plain}
	c.Own.Memory = status.PeerMemory{Ended: s.Own.Memory.Ended}
	if split := s.Own.Split; split != nil {
		c.Own.Split = &status.Split{SplitCounters: split.SplitCounters}
	}
	for class := range s.Lanes {
		c.Lanes[class] = s.Lanes[class].Clone()
	}
	return c
}
