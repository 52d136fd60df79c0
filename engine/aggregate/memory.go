package aggregate

import (
	"slices"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/wire"
)

// Memory is the memory that one end of a lane holds, in bytes. Arrays and maps count by their capacity.
type Memory struct {
	Received int // Received is the state for the peer's frames. MostReceived bounds it.
	Sent     int // Sent is the state for this end's frames. Flows and topics count at a typical size.
}

// These sizes in bytes are estimates. TestMemoryIsCountedAsHeld checks them against the heap.
const (
	zstdReaderBytes = 512 << 10
	zstdWriterBytes = 2 << 20
	flowBytes       = 432 // This includes its entries in flows.
	scannerBytes    = 128
	eventBytes      = 256
)

// Memory returns the lane's current memory use. It takes constant time.
func (l *Lane) Memory() Memory {
	m := &l.Merger
	x := &l.Expander
	p := &m.pending
	held := Memory{
		Received: codec.Received(m.encoder, x.decoder) + codec.Held(x.packets),
		Sent: codec.Sent(m.encoder, x.decoder) + len(m.flows.all)*flowBytes +
			m.flows.scanned*(scannerBytes+m.scheduler.FlowBytes()) +
			len(m.stats.Messages)*eventBytes +
			codec.Held(p.list) + codec.Held(p.groups) + p.kept + cap(p.store) + cap(p.events) +
			codec.Held(m.spans) + codec.Held(m.secrets.pieces) +
			codec.Held(m.account.shares) + cap(m.control) + cap(m.bodies) + cap(m.literals.buf),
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

// SetSpare sets the size in bytes up to which this end has memory to spare for the body model of each direction.
// The next frame tells the peer. A model grows to the smaller of the two ends' sizes even if its traffic is light,
// and shrinks again when that size falls. The default is 0.
func (l *Lane) SetSpare(bytes int) { l.Merger.encoder.SetSpare(bytes) }

// MostReceived returns the most bytes that a peer's frames can make a lane hold under the given limits. With TLS
// decryption, add MostSealed.
func MostReceived(l wire.Limits) int {
	return codec.MostReceived(l) + codec.MostHeld[[]byte](int(l.Packets)) + literalsRoom + zstdReaderBytes
}

// MostSealed returns the most bytes that a peer can make a lane hold for TLS connections (SPEC.md section 10.4).
func MostSealed(l wire.Limits) int { return 1 << 10 * max(int(l.Flows), 1<<11) }

// maxKept bounds the bytes of group arrays that are kept for reuse, beyond twice what the last frame needed.
// Without it, every position in the list could end up as large as the largest group.
const maxKept = 4 << 20

// arrayBytes returns the memory of a group's arrays.
func arrayBytes(g *codec.Group) int {
	return codec.Held(g.Members) + codec.Held(g.Spans) + codec.Held(g.Values)
}

// keep counts the arrays of the frame just written as spare, and releases all spare arrays if they exceed the
// bound.
func (p *pending) keep() {
	needed := 0
	for i := range p.list {
		g := &p.list[i]
		p.kept += arrayBytes(g)
		needed += codec.Held(slices.Clip(g.Members)) +
			codec.Held(slices.Clip(g.Spans)) + codec.Held(slices.Clip(g.Values))
	}

	if p.kept > maxKept+2*needed {
		p.list = nil
		p.kept = 0
	}
}
