package forge

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math/rand/v2"
	"slices"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// Attacker returns a Peer for the attacks in this file, which need limits as large as a gateway's. Their frames
// are valid unless a method says otherwise. sealer is nil if the lane does not decrypt TLS.
func Attacker(l wire.Limits, sealer codec.Sealer) *Peer {
	return New(codec.Config{Similarity: codec.ByEvent | codec.ByNothing, Limits: l, Sealer: sealer})
}

// Bodies gives each of n templates four bodies of 16 kB. It then replaces them with bodies of one byte, which may
// keep the large arrays alive.
func (p *Peer) Bodies(n int) {
	for key := range n {
		var spans []codec.Span
		for i := range 8 {
			spans = append(spans, span(key, bytes.Repeat([]byte{byte(i)}, []int{16000, 1}[i/4])))
		}
		p.group(spans...)
		if key%4 == 3 {
			p.flush()
		}
	}
	p.flush()
}

// History overfills the history, and then sends a full frame of copies from it.
func (p *Peer) History() {
	const size = 60_000
	last := int(p.cfg.Limits.History) / size * 9 / 8
	for i := range last + 1 {
		p.group(span(0, noise(i, size)))
		p.flush()
	}
	for range p.cfg.Limits.Bytes / size {
		p.group(span(0, noise(last, size)))
	}
	p.flush()
}

// Model grows the body model to its limit with text that takes the longest to decode. It must
// be the first attack of its epoch.
func (p *Peer) Model() {
	p.cfg.Similarity = codec.ByEvent
	p.encoder, p.decoder = codec.New(p.cfg)
	for i := range 20 {
		p.next.Now += time.Second
		p.group(span(0, hex.AppendEncode(nil, noise(i, 8000))))
		p.flush()
	}
}

// Sets gives each of n templates the largest possible set of receivers. Each takes a frame of a few bytes that
// expands to the most packets that a frame can have.
func (p *Peer) Sets(n int) {
	g := p.group(span(0, []byte{0}))
	for i := range int(p.cfg.Limits.Packets) {
		p.member(i, p.segment(i))
	}
	for key := 1; key < n; key++ {
		p.flush()
		again := p.group(span(key, []byte{0}))
		again.Kind = g.Kind
		again.Flags = g.Flags
		again.Members = g.Members
	}
	p.flush()
}

// Contexts announces n flows, numbered from first. Once all CIDs are taken, each replaces an earlier flow. If fat
// is set, each flow has the longest strings and TCP options, and a header layout of its own.
func (p *Peer) Contexts(first, n int, fat bool) {
	l := &p.cfg.Limits
	for end := first + n; first < end; p.flush() {
		g := p.group()
		options := codectest.SACKOption([2]uint32{1, 2})
		values := []uint64(nil)
		batch := int(l.Packets)
		if fat {
			batch = min(batch, codec.MaxValues/parsers.NumCounters,
				int(l.Bytes)/(80+parsers.NumCounters*parsers.MaxHoleText))
			options = append(append(options, 254, 28), make([]byte, 26)...)
			var holes []parsers.Hole
			for counter := range uint8(parsers.NumCounters) {
				holes = append(holes, parsers.Hole{Kind: parsers.HoleText, Counter: counter})
				values = append(values, p.encoder.Text(noise(0, parsers.MaxHoleText)))
			}
			g.Spans = []codec.Span{span(-1, nil, holes...)}
		}
		for range min(batch, end-first) {
			b := p.segment(first, options...)
			if fat {
				// A distinct urgent pointer gives the flow its own layout.
				binary.BigEndian.PutUint16(b[38:], uint16(first))
				codectest.FixSum(b)
			}
			p.member(first%int(l.Flows), b, values...)
			first++
		}
	}
}

func noise(seed, n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(b) // It never fails.
	return b
}

// Buffers sends frames with the most templates, spans and holes, the most bytes of packets, and the longest
// literals.
func (p *Peer) Buffers() {
	l := &p.cfg.Limits
	holes := slices.Repeat([]parsers.Hole{{Kind: parsers.HoleBig, Len: 1}}, parsers.MaxHoles)
	for key := 0; key < int(l.Templates); p.flush() {
		g := p.group()
		for range codec.MaxSpans {
			g.Spans = append(g.Spans, span(key, make([]byte, 25), holes...))
			key++
		}
		p.member(0, p.segment(0), make([]uint64, codec.MaxSpans*parsers.MaxHoles)...)
	}
	const long = 65000
	p.group(span(0, make([]byte, long)))
	for i := range int(l.Bytes) / (40 + long) {
		p.member(i, p.segment(i))
	}
	p.flush()
	for i := range min(int(l.Bytes), wire.MaxFrame) / long {
		p.group(span(0, noise(i, long)))
	}
	p.flush()
}

// Memory fills every table and buffer of the receiver.
func (p *Peer) Memory() {
	l := &p.cfg.Limits
	flows := int(l.Flows)
	p.Contexts(0, flows, true)
	p.Contexts(flows, flows, false)
	p.Contexts(2*flows, flows/16, true)
	p.Buffers()
	p.History()
	p.Sets(8)
	p.Bodies(int(l.Bodies) >> 15)
}

// Echoes sends n ICMP echo requests of 1,400 random bytes, four from each address. The replies fill the tables of
// the other direction.
func (p *Peer) Echoes(n int) {
	for i := range n {
		b := append(p.segment(i / 4)[:20], noise(i, 1400)...)
		b[9] = 1
		binary.BigEndian.PutUint16(b[2:], uint16(len(b)))
		codectest.FixIP(b)
		copy(b[20:], []byte{8, 0, 0, 0})
		binary.BigEndian.PutUint16(b[22:], ^codectest.Sum(b[20:]))
		p.group(span(0, b))
		if i%64 == 63 {
			p.flush()
		}
	}
	p.flush()
}

// DecisionsWork is the most decoding work that a packet of Decisions takes, except for the first.
const DecisionsWork = 17 * codec.MaxSpans

// Decisions writes a frame of n packets of 40 bytes, each with thousands of empty spans that are perfectly
// predicted. The frame therefore takes much work per byte. Unless paid is set, the padding that pays for that work
// is removed, so the frame exceeds the work budget.
func (p *Peer) Decisions(n int, paid bool) {
	spans := slices.Repeat([]codec.Span{span(0, nil, parsers.Hole{Kind: parsers.HoleMask})}, codec.MaxSpans)
	keys := make([]uint64, len(spans))
	key := uint64(0)
	for range n {
		for i := range keys {
			key += 16
			keys[i] = key
		}
		p.group(spans...)
		p.member(0, p.segment(0), keys...)
	}
	f := p.encode()
	if !paid {
		f.Control = bytes.TrimRight(f.Control, "\x00")
	}
	p.write(f)
}

// secrets carries TLS keys for both directions, and takeKeys is the item that activates the first of them (SPEC.md
// section 10).
var (
	secrets  = slices.Concat([]byte{2 | 4 | 8 | 32, 0x13, 1}, noise(1, 32), []byte{1 | 4 | 8, 0}, noise(2, 32))
	takeKeys = []byte{5, 0}
)

// Records sends the keys of n TLS connections, and begins a record of the given length in each. The receiver's
// memory bound has room for only a limited number of them.
func (p *Peer) Records(n, length int) {
	for i := range n {
		g := p.group(span(0, append(slices.Clone(takeKeys), 2, 23, byte(length>>8), byte(length), 0)))
		g.Opened = true
		g.Secrets = secrets
		p.member(i, p.segment(i))
		g.Members[0].Sealed = 6
		if i%64 == 63 {
			p.flush()
		}
	}
	p.flush()
}
