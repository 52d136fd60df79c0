package codec

import "sheaf/parsers"

// An Arrival describes a packet that a Decoder has rebuilt, for statistics. The frame's digest has not been
// verified yet. Everything in it is borrowed for the call of [Decoder.OnArrival].
type Arrival struct {
	// Group has its Cost set, and its spans have their Bits and Literals.
	Group *Group
	// Segment has only its Packet set if the group is Verbatim.
	Segment parsers.Segment
	// Payload is what the spans describe. If Group.Opened is set, that is the decrypted form.
	Payload []byte
	Member  int  // Member is the packet's index in Group.Members.
	Flow    int  // Flow is the index of the flow's context. It is less than the limit on flows.
	Fresh   bool // Fresh is set if the context has just been given to this flow.
}

// SpanLen returns how many bytes of Payload the k-th span of the group covers.
func (a *Arrival) SpanLen(k int) int {
	g := a.Group
	s := &g.Spans[k]
	n := len(s.Body)
	for i, h := range s.Holes {
		n += h.len(g.Values[a.Member*g.holes+int(s.firstHole)+i])
	}
	return n
}

// report passes the packet that starts at the given offset of the output to OnArrival.
func (d *Decoder) report(g *Group, member, start int, payload []byte) {
	if d.OnArrival == nil {
		return
	}

	a := &d.arrival
	if member == 0 {
		// The whole group has been read before its first packet is built, so its cost is known here.
		now := d.coder.Cost()
		g.Cost.Bits = now - d.reported.Bits
		g.Cost.Literals = d.reported.Literals - len(d.coder.Literals)
		d.reported = Cost{Bits: now, Literals: len(d.coder.Literals)}
	}

	*a = Arrival{Group: g, Segment: parsers.Segment{Packet: d.out.Packets[start:]}, Payload: payload, Member: member}
	if g.Kind != Verbatim {
		mb := &g.Members[member]
		seg := &a.Segment
		a.Flow = int(mb.cid.index())
		a.Fresh = mb.fresh
		seg.Key = mb.context.key
		seg.Seq = mb.seq
		seg.Flags = g.Flags
		seg.HeaderLen = mb.layout.ip
		seg.TransportLen = len(mb.layout.bytes) - mb.layout.ip
	}

	d.OnArrival(a)
}
