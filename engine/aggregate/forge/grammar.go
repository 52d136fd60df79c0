package forge

import (
	"bytes"
	"slices"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// A Script is a fuzzer's input, read as a sequence of choices. All choices after its end are 0.
type Script []byte

// Choose returns a number below n, which must be at most 256.
func (s *Script) Choose(n int) int {
	if b := s.take(1); len(b) > 0 {
		return int(b[0]) % n
	}
	return 0
}

// rarely returns true for one in n inputs.
func (s *Script) rarely(n int) bool { return s.Choose(n) == n-1 }

// take returns the next n bytes, or fewer at the end of the script.
func (s *Script) take(n int) []byte {
	n = min(n, len(*s))
	b := (*s)[:n:n]
	*s = (*s)[n:]
	return b
}

// corrupt returns a copy of b with one byte changed, its end replaced, or more bytes appended.
func (s *Script) corrupt(b []byte) []byte {
	b = bytes.Clone(b)
	at := s.Choose(256) * len(b) / 256
	switch s.Choose(3) {
	case 0:
		copy(b[at:], s.take(1))
		return b
	case 1:
		b = b[:at]
	}
	return append(b, s.take(s.Choose(32))...)
}

// Frame returns the next frame, without its digest. It follows this grammar:
//
//	frame  = group{1,4}, occasionally corrupted
//	group  = span+ | span* [secrets] member+
//	span   = template, body, hole*
//	member = CID, headers, a value for each hole
//
// If sound is true for this frame and all earlier ones, the receiver must accept it.
func (p *Peer) Frame(s *Script) (f wire.Frame, sound bool) {
	p.next.Now += time.Duration(s.Choose(256)) * time.Millisecond
	sound = true
	left := int(p.cfg.Limits.Packets)
	size := 0
	for n := 1 + s.Choose(4); n > 0 && (left > 0 || s.rarely(16)); n-- {
		g := p.anyGroup(s, max(left, 1))
		g.CountHoles()
		for i := range max(len(g.Members), 1) {
			left--
			size += 240 + g.Size(i)
		}
		sound = sound && !g.Opened && g.Secrets == nil
	}
	f = p.encode()
	sound = sound && left >= 0 && size < 1<<16
	if s.rarely(32) {
		f = compressed(f)
	}
	if s.rarely(8) {
		f.Control = s.corrupt(f.Control)
		sound = false
	}
	if s.rarely(32) {
		f.Literals = s.corrupt(f.Literals)
		sound = false
	}
	return f, sound
}

// anyGroup adds a random group with no more than most members.
func (p *Peer) anyGroup(s *Script, most int) *codec.Group {
	g := p.group()
	var holes []parsers.Hole
	for range s.Choose(4) {
		body := anyBody(s)
		own := anyHoles(s, len(body))
		g.Spans = append(g.Spans, span(s.Choose(12), body, own...))
		holes = append(holes, own...)
	}
	kind := s.Choose(8)
	flags := []uint8{0x18, 0x10, 0x18, 0x02, 0x11, 0x04}[s.Choose(6)]
	for n, first := s.Choose(most+1), s.Choose(256); n > 0; n-- {
		values := make([]uint64, len(holes))
		for i, h := range holes {
			values[i] = uint64(s.Choose(256))
			if h.Kind == parsers.HoleText {
				values[i] = p.encoder.Text(bytes.Repeat([]byte{byte(values[i])}, 1+int(values[i])%parsers.MaxHoleText))
			}
		}
		slot := (first + n) % int(p.cfg.Limits.Flows)
		p.member(slot, anyHeaders(s, slot, kind, flags), values...)
	}
	switch {
	case len(g.Members) == 0:
		g.Spans = []codec.Span{span(s.Choose(12), anyBody(s))}
	case p.cfg.Sealer != nil && g.Kind.TCP() && s.rarely(2):
		open(s, g)
	}
	return g
}

// open replaces a group's payload with items of the decrypted form of TLS records.
func open(s *Script, g *codec.Group) {
	var items []byte
	if len(g.Members) == 1 && !s.rarely(3) {
		g.Secrets = secrets
		items = slices.Clone(takeKeys)
		if s.rarely(8) {
			g.Secrets = s.corrupt(secrets)
		}
	}
	all := [][]byte{
		{0x20, 0, 1, 7}, {0x20 | 23, 0, 1, 7}, {6}, {4, 9, 0}, {0x24, 1, 0},
		takeKeys, {2, 23, 0, 3, 7}, {3, 7, 23}, {0x40 | 22, 1, 0, 7},
	}
	for range 1 + s.Choose(3) {
		items = append(items, all[s.Choose(len(all))]...)
	}
	if s.rarely(8) {
		items = append(s.corrupt(items), 0)
	}
	g.Opened = true
	g.Spans = []codec.Span{span(s.Choose(12), items)}
	g.Values = nil
}

func anyBody(s *Script) []byte {
	switch n := s.Choose(64); {
	case n < 32:
		return []byte{'{', 't', ':', '0' + byte(n/8), '.', '0' + byte(n%8), '}'}
	case n < 62:
		return append(s.take(n-32), ' ')
	}
	return noise(0, 1<<s.Choose(15)+s.Choose(2))
}

func anyHoles(s *Script, body int) (holes []parsers.Hole) {
	at := 0
	for i := range max(0, s.Choose(2*parsers.MaxHoles)-parsers.MaxHoles+1) {
		n := s.Choose(256)
		at = min(at+n%3, body)
		h := parsers.Hole{
			Off:     at,
			Len:     1 + n>>5,
			Kind:    parsers.HoleKind(n & 3),
			Counter: uint8(n >> 2 & 3),
			Step:    uint8(n >> 4 & 1),
		}
		if h.Kind == parsers.HoleMask && i > 0 {
			h.Kind = parsers.HoleText
		} else if h.Kind == parsers.HoleMask {
			h.Len = n >> 5 & 4
			h.Phase = uint8(n >> 5 & 3)
		}
		holes = append(holes, h)
	}
	return holes
}

// anyHeaders returns a packet, usually of the slot's regular flow.
func anyHeaders(s *Script, slot, kind int, flags uint8) []byte {
	n := s.Choose(256)
	options := [8][]byte{6: codectest.SACKOption([2]uint32{uint32(n), 300}), 7: {254, 4, byte(n), 0}}[n%8]
	b := codectest.Segment{
		Client:  slot,
		Port:    n / 240,
		IPv6:    kind == 6,
		Flags:   flags,
		Seq:     uint32(n),
		Ack:     uint32(n / 16),
		TSval:   uint32(n / 32),
		Options: options,
	}.Packet()
	if kind == 7 {
		b = [][]byte{codectest.UDP(), codectest.ICMP(), codectest.Fragment()}[n%3]
	}
	if s.rarely(4) {
		b[s.Choose(len(b))] = byte(s.Choose(256))
	}
	return b
}

// Hear decodes a frame from the other end, so that this Peer's frames can refer to it. Its literals must not be
// compressed. A Peer that uses Hear cannot also run attacks.
func (p *Peer) Hear(f wire.Frame) error {
	if _, err := p.decoder.Decode(f.Control, f.Literals); err != nil {
		return err
	}
	for n := range p.encoder.Learned(p.decoder) {
		if s := p.slots[int(n.Key.Dst[3])]; s != nil && s.flow.Key == n.Key.Reverse() {
			p.encoder.Pair(&s.flow, n)
		} else {
			p.encoder.Unpaired(n)
		}
	}
	return nil
}
