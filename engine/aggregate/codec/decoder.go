package codec

import (
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// A Decoder rebuilds packets from the frames that arrive on a lane. It is the decompressor of RFC 5795 section
// 2.1.
type Decoder struct {
	codec
	sentLog *sentLog // shared with this gateway's Encoder
	sealed  []byte   // buffer for a re-encrypted TLS payload
	read    Group    // the current group
	payload []byte   // copies of the current group's bodies, if it has several spans
	filled  []byte   // buffer for one member's complete payload
	sums    []uint32 // running CRC of each flow's packets, indexed by CID
	out     Rebuilt

	// OnArrival, if set, is called for each packet.
	OnArrival func(*Arrival)
	arrival   Arrival
	reported  Cost // reported holds the coder's position and its unread literals at the end of the last group.

	recorder *recorder // recorder is nil unless Trace was called.
}

// A Rebuilt holds the packets of a decoded frame. It is borrowed until the next Decode.
type Rebuilt struct {
	Packets []byte // all packets, concatenated
	Ends    []int  // the offset in Packets at which each packet ends
	Digest  wire.Digest
}

// Decode rebuilds the packets of a frame from its control field and its literals, which are borrowed for the call.
// An error matches ErrFrame. It ends the epoch, and the Decoder must not be used again.
func (d *Decoder) Decode(control, literals []byte) (Rebuilt, error) {
	c := &d.coder
	c.Read(control)
	c.Literals = literals
	d.length = len(control)
	d.items = d.items[:0]
	d.out = Rebuilt{Packets: d.out.Packets[:0], Ends: d.out.Ends[:0]}

	if err := d.decode(); err != nil {
		return Rebuilt{}, err
	}

	least := minControl(c.Work, len(d.out.Packets))
	if len(control) < least || c.Work > MaxWork {
		return Rebuilt{}, errWork
	}
	// The control field may be padded, but only to the length that the frame's work requires.
	endsCleanly := c.Complete() || (len(control) == least && c.Padded())
	if !endsCleanly || len(c.Literals) != 0 {
		return Rebuilt{}, invalid("length")
	}

	// The caller may share the buffer of the literals, so nothing here must keep it alive.
	c.Literals = nil
	clear(d.read.Spans)
	d.arrival = Arrival{}
	return d.out, nil
}

func (d *Decoder) decode() error {
	var h head
	if d.recorder != nil {
		d.recorder.begin()
	}

	before := d.acked
	d.codeHead(&h)
	if err := d.sentLog.acknowledge(&d.state, before, h.acked); err != nil {
		return err
	}
	if err := d.codePairs(&h); err != nil {
		return err
	}
	if d.recorder != nil {
		d.recorder.head()
	}

	needed := 0
	d.reported = Cost{Bits: d.coder.Cost(), Literals: len(d.coder.Literals)}
	for d.codeMore(false) {
		g := &d.read
		clear(g.Members) // Stale pointers would keep evicted state alive.
		clear(g.Spans)
		*g = Group{Members: g.Members[:0], Spans: g.Spans[:0], Values: g.Values[:0]}
		d.texts = d.texts[:0]
		d.sacks = d.sacks[:0]
		d.holes = d.holes[:0]

		if err := d.decodeGroup(g); err != nil {
			return err
		}
		needed = max(needed, used(g.Spans)+used(g.Values)+used(d.texts)+used(d.holes))
	}

	if d.recorder != nil {
		d.recorder.end()
	}

	d.trimScratch(needed)
	if !h.record {
		// The peer has not logged this frame's segments, so the Encoder must not predict from them.
		d.items = d.items[:0]
	}
	return nil
}

// decodeGroup reads a group, builds its packets, and updates the state.
func (d *Decoder) decodeGroup(g *Group) error {
	if err := d.codeShape(g); err != nil {
		return err
	}
	if d.recorder != nil {
		d.recorder.shape()
	}

	// A single member precedes the payload, because its flow predicts the template.
	if g.single {
		if err := d.decodeMembers(g); err != nil {
			return err
		}
	}

	if g.payload == 1 {
		if err := d.decodeSpans(g); err != nil {
			return err
		}
	}
	g.CountHoles()

	if g.Kind == Verbatim {
		return d.buildVerbatim(g)
	}

	// Several members follow the payload, because the template's recipient set predicts them.
	if !g.single {
		if err := d.decodeMembers(g); err != nil {
			return err
		}
	}
	if err := d.decodeColumns(g); err != nil {
		return err
	}

	if err := d.build(g); err != nil {
		return err
	}
	d.learn(g)
	return nil
}

// decodeMembers reads the flows of a group.
func (d *Decoder) decodeMembers(g *Group) (err error) {
	if g.single {
		err = d.codeMember(g, 0)
	} else {
		err = d.codeMembers(g)
	}

	if d.recorder != nil {
		d.recorder.members(g)
	}
	return err
}

// decodeColumns reads the header fields of a group's members, and the contents of their holes.
func (d *Decoder) decodeColumns(g *Group) error {
	if d.recorder != nil {
		return d.recorder.readColumns(g)
	}
	return d.codeColumns(g)
}

// decodeSpans reads the payload of a group.
func (d *Decoder) decodeSpans(g *Group) error {
	p, err := d.codeSpanCount(g)
	if err != nil {
		return err
	}

	d.payload = d.payload[:0]
	meter := d.meterSpans(p.number)
	for i := range p.number {
		if err := d.codeTemplate(g, &p, i); err != nil {
			return err
		}
		s := &g.Spans[i]
		d.enterTemplate(s, &p)
		if d.recorder != nil {
			d.recorder.template(s)
		}

		if err := d.codeBody(s, &p); err != nil {
			return err
		}
		if d.recorder != nil {
			d.recorder.sharedBytes(s)
		}
		d.learnBody(s)

		if err := d.codeHoles(s); err != nil {
			return err
		}
		d.learnHoles(s)
		meter.end(s)
		if d.recorder != nil {
			d.recorder.span(s)
		}

		if len(s.Body)+len(s.Holes) == 0 {
			return invalid("empty span")
		}
		p.left -= len(s.Body)
		if p.number > 1 {
			d.keepBody(s)
		}
		// A well-predicted span costs the peer almost no bits, so the work is checked after each one.
		if err := d.checkBounds(); err != nil {
			return err
		}
	}

	d.learnSpans(g)
	return nil
}

// keepBody copies a span's body, because a later span of the same segment may overwrite its buffer.
func (d *Decoder) keepBody(s *Span) {
	at := len(d.payload)
	d.payload = append(d.payload, s.Body...)
	s.Body = d.payload[at:]
}

// buildVerbatim appends a packet that was sent without header compression.
func (d *Decoder) buildVerbatim(g *Group) error {
	if err := d.checkBounds(); err != nil {
		return err
	}
	if g.holes != 0 {
		return invalid("holes in a packet")
	}

	start := len(d.out.Packets)
	for i := range g.Spans {
		d.out.Packets = append(d.out.Packets, g.Spans[i].Body...)
	}

	d.out.Digest.AddVerbatim(d.out.Packets[start:])
	d.report(g, 0, start, nil)
	return d.end()
}

// build appends the packets of a group.
func (d *Decoder) build(g *Group) error {
	if err := d.checkBounds(); err != nil {
		return err
	}

	var filled []byte
	var b []byte
	var p payload
	for i := range g.Members {
		mb := &g.Members[i]
		// Without holes, all members have the same payload, so it is built only once.
		if i == 0 || g.holes > 0 {
			filled = d.fill(g, i)
			if len(filled) > maxFilled {
				return invalid("packet too long")
			}
		}

		// The payload's checksum is shared too, unless each member is re-encrypted with its own keys.
		if i == 0 || g.holes > 0 || g.Opened {
			var err error
			if b, err = d.seal(g, mb, filled); err != nil {
				return err
			}
			p = payloadOf(b)
		}
		if len(mb.layout.bytes)+len(b) > g.Kind.maxPacketLen() {
			return invalid("packet too long")
		}

		start := len(d.out.Packets)
		d.out.Packets = appendHeader(d.out.Packets, &mb.context.key, &mb.Fields, g.Flags, p)
		d.out.Packets = append(d.out.Packets, b...)

		sum := d.sum(mb)
		*sum = d.out.Digest.Add(*sum, d.out.Packets[start:])
		if err := d.end(); err != nil {
			return err
		}

		d.report(g, i, start, filled)
		if d.sealer != nil && notifiesSealer(g, b) {
			d.sealer.Passed(&mb.context.key, g.Flags, b)
		}
	}
	return nil
}

// seal passes any TLS keys in the group to the Sealer, and returns a member's original payload. If the group
// carries decrypted TLS, it re-encrypts filled, and the result is borrowed until the next call.
func (d *Decoder) seal(g *Group, mb *Member, filled []byte) ([]byte, error) {
	if len(g.Secrets) > 0 {
		err := d.sealer.Tell(&mb.context.key, g.Secrets)
		clear(g.Secrets)
		if err != nil {
			return nil, err
		}
	}

	if !g.Opened {
		return filled, nil
	}

	b, err := d.sealer.Seal(d.sealed[:0], &mb.context.key, filled)
	if err != nil {
		return nil, err
	}
	d.sealed = b
	mb.Sealed = len(b)
	return b, nil
}

// notifiesSealer reports whether Sealer.Passed must be called for a segment.
func notifiesSealer(g *Group, payload []byte) bool {
	if !g.Kind.TCP() {
		return false
	}

	// These are the content type and the major version in a TLS record header (RFC 8446 section 5.1).
	const (
		handshake = 22
		major     = 3
	)
	opensOrCloses := g.Flags&(parsers.FlagSYN|parsers.FlagFIN|parsers.FlagRST) != 0
	startsHandshake := len(payload) > 2 && payload[0] == handshake && payload[1] == major
	return opensOrCloses || startsHandshake
}

// sum returns a pointer to the running CRC of a member's flow. It resets the CRC if the flow is new.
func (d *Decoder) sum(mb *Member) *uint32 {
	for len(d.sums) < len(d.contexts) {
		d.sums = append(d.sums, 0)
	}

	sum := &d.sums[mb.cid.index()]
	if mb.fresh {
		*sum = 0
	}
	return sum
}

// fill returns the payload of member i, with that member's values inserted into the shared bodies. It is borrowed
// until the next call.
func (d *Decoder) fill(g *Group, i int) []byte {
	if g.holes == 0 && len(g.Spans) == 1 {
		return g.Spans[0].Body
	}

	b := d.filled[:0]
	v := i * g.holes
	for k := range g.Spans {
		s := &g.Spans[k]
		at := 0
		from := len(b)
		first := v
		for _, h := range s.Holes {
			b = append(b, s.Body[at:h.at]...)
			b = h.append(b, g.Values[v], d.texts)
			at = h.at
			v++
		}
		b = append(b, s.Body[at:]...)

		// A WebSocket mask is always a span's first hole, and also covers the later holes (SPEC.md section 6.5). It is
		// therefore applied only once the span is complete.
		if len(s.Holes) > 0 {
			s.mask(b[from:], g.Values[first])
		}
	}

	d.filled = b
	return b
}

// end records the end of a packet and checks the frame's limits.
func (d *Decoder) end() error {
	d.out.Ends = append(d.out.Ends, len(d.out.Packets))
	if len(d.out.Ends) > int(d.limits.Packets) || len(d.out.Packets) > int(d.limits.Bytes) {
		return pastLimit("packets of a frame, or their bytes")
	}
	return nil
}

// Acked returns how many of this gateway's frames the peer has reported as decoded.
func (d *Decoder) Acked() uint64 { return d.acked }

// Streams calls yield with each TCP flow received from the peer and its next sequence number, in CID order. It
// includes closed connections, because the state does not record that a connection has ended.
func (d *Decoder) Streams(yield func(key parsers.FlowKey, next uint32)) {
	for _, f := range d.contexts {
		if f != nil && f.started {
			yield(f.key, f.end)
		}
	}
}
