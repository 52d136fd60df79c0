package aggregate

import (
	"slices"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/wire"
)

// Memory is what an end of a lane holds, in bytes: by the capacity of its arrays and maps,
// not by what is in them.
type Memory struct {
	Received int // for the peer's frames; bounded by MostReceived
	Sent     int // for this end's own, under the same limits; flows and events count by their usual size
}

// What is not read off an array, in bytes. TestMemoryIsCountedAsHeld holds them to the heap.
const (
	zstdReaderBytes = 512 << 10
	zstdWriterBytes = 2 << 20
	flowBytes       = 432 // This includes its entries in flows.
	scannerBytes    = 128
	eventBytes      = 256
)

// Memory returns what the lane holds now. It takes the same short time however much that is.
func (l *Lane) Memory() Memory {
	m, x := &l.Merger, &l.Expander
	p := &m.pending
	held := Memory{
		Received: codec.Received(m.encoder, x.decoder) + codec.Held(x.packets),
		Sent: codec.Sent(m.encoder, x.decoder) + len(m.flows.all)*flowBytes + m.flows.scanned*(scannerBytes+m.scheduler.FlowBytes()) +
			len(m.stats.Messages)*eventBytes +
			codec.Held(p.list) + codec.Held(p.groups) + p.kept + cap(p.store) + cap(p.events) +
			codec.Held(m.spans) + codec.Held(m.account.shares) + cap(m.control) + cap(m.bodies) + cap(m.literals.buf),
	}
	if m.cfg.Pool == nil {
		own := m.literals.pool.held()
		held.Received += own.Received
		held.Sent += own.Sent
	}
	if t := m.cfg.TLS; t != nil {
		received, sent := t.Held()
		held.Received += received
		held.Sent += sent
	}
	return held
}

// MostReceived returns the most that any peer's frames can make a lane hold under some
// limits, in bytes; where the lane seals, MostSealed more.
func MostReceived(l wire.Limits) int {
	return codec.MostReceived(l) + codec.MostHeld[[]byte](int(l.Packets)) + literalsRoom + zstdReaderBytes
}

// MostSealed returns the bound of what the peer can make a lane hold of TLS connections, in
// bytes (SPEC.md 10.4).
func MostSealed(l wire.Limits) int { return 1 << 10 * max(int(l.Flows), 1<<11) }

// maxKept bounds the arrays that groups keep for later frames beyond twice what the last one
// needed, in bytes: each place of a frame may have had the largest group once.
const maxKept = 4 << 20

// arrays returns the bytes of a group's arrays.
func arrays(g *codec.Group) int {
	return codec.Held(g.Members) + codec.Held(g.Spans) + codec.Held(g.Values)
}

// keep counts the arrays of the groups of a frame that was written, and gives up all where
// they are too many.
func (p *pending) keep() {
	needed := 0
	for i := range p.list {
		g := &p.list[i]
		p.kept += arrays(g)
		needed += codec.Held(slices.Clip(g.Members)) + codec.Held(slices.Clip(g.Spans)) + codec.Held(slices.Clip(g.Values))
	}
	if p.kept > maxKept+2*needed {
		p.list, p.kept = nil, 0
	}
}
