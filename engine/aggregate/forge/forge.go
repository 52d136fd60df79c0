// Package forge writes the frames of a hostile peer. Only tests import it.
//
// A [Peer] drives a codec.Encoder directly, with groups, spans, holes and flows that no Merger would produce. Its
// frames are well formed, but demand more than real traffic does. attacks.go has the frames that cost a receiver
// most, and grammar.go builds frames from a fuzzer's input.
package forge

import (
	"encoding/binary"
	"sync"

	"github.com/klauspost/compress/zstd"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// A Peer writes one direction of a lane for one epoch. Its packets come from package codectest, and go from
// 10.1.0.0/16 to 10.2.0.10.
type Peer struct {
	Frames [][]byte // Frames holds the frames that the attacks have written, in order.
	Port   uint16   // Port is the destination port of the segments.

	cfg     codec.Config
	encoder *codec.Encoder
	decoder *codec.Decoder // decoder computes the digests of this Peer's frames, or serves Hear.
	refused bool           // refused is set once decoder has rejected a frame.
	parser  parsers.Decoder
	slots   map[int]*slot
	next    codec.Frame
	groups  int // groups counts the groups of all frames.
}

// A slot stands for a CID, and holds the flow that currently has it.
type slot struct {
	flow  codec.Flow
	group int // group is the number of the last group that the flow was in.
}

// New returns a Peer at the start of an epoch.
func New(cfg codec.Config) *Peer {
	p := &Peer{cfg: cfg, Port: 1883, slots: map[int]*slot{}}
	p.encoder, p.decoder = codec.New(cfg)
	return p
}

// span returns a span for the template with the given key.
func span(key int, body []byte, holes ...parsers.Hole) codec.Span {
	s := codec.Span{Body: body, Protocol: 1, Key: uint64(key)}
	for i := range holes {
		s.Holes = append(s.Holes, codec.HoleOf(&holes[i], 0))
	}
	return s
}

// group begins a new group. It is encoded as a verbatim packet unless it gets a member.
func (p *Peer) group(spans ...codec.Span) *codec.Group {
	p.groups++
	p.next.Groups = append(p.next.Groups, codec.Group{Spans: spans})
	return &p.next.Groups[len(p.next.Groups)-1]
}

// member adds a packet's headers to the last group, using the CID of slot n and evicting any other flow that has
// it. It does nothing if the result could not be encoded.
func (p *Peer) member(n int, packet []byte, values ...uint64) {
	g := &p.next.Groups[len(p.next.Groups)-1]
	var seg parsers.Segment
	if p.parser.Decode(packet, &seg) != nil {
		return
	}
	kind, ok := p.encoder.Dissect(&seg)
	if !kind.TCP() {
		seg.Flags = 0
	}
	old := p.slots[n]
	if old == nil {
		old = &slot{}
	}
	s := old
	inFrame := old.group > p.groups-len(p.next.Groups)
	if s.flow.Key != seg.Key {
		s = &slot{flow: codec.Flow{Key: seg.Key}}
	}
	if !ok || (len(g.Members) > 0 && kind != g.Kind) || old.group == p.groups || (s != old && inFrame) {
		return
	}
	mb := p.encoder.Member(&s.flow, &seg, seg.Flags)
	if mb == nil {
		return
	}
	if s != old {
		cid, _ := old.flow.CID()
		p.next.Reuse = append(p.next.Reuse, cid)
	}
	p.slots[n] = s
	s.group = p.groups
	g.Kind = kind
	g.Flags = seg.Flags
	g.Members = append(g.Members, *mb)
	g.Values = append(g.Values, values...)
}

// segment returns a pure ACK of flow n, which a host answers with a reset.
func (p *Peer) segment(n int, options ...byte) []byte {
	b := codectest.Segment{Client: 256 + n%(1<<14), Port: n >> 14, Flags: parsers.FlagACK, Options: options}.Packet()
	binary.BigEndian.PutUint16(b[22:], p.Port)
	codectest.FixSum(b)
	return b
}

// encode returns a frame with the pending groups, without a digest.
func (p *Peer) encode() wire.Frame {
	r := p.encoder.Encode(p.next, nil, nil)
	p.next = codec.Frame{Now: p.next.Now}
	return wire.Frame{Control: r.Control, Literals: r.Literals}
}

// write appends a frame to Frames, with the digest that the receiver will compute.
func (p *Peer) write(f wire.Frame) {
	if !p.refused {
		r, err := p.decoder.Decode(f.Control, f.Literals)
		f.Digest = r.Digest
		p.refused = err != nil
	}
	p.Frames = append(p.Frames, wire.AppendFrame(nil, compressed(f)))
}

func (p *Peer) flush() { p.write(p.encode()) }

var compressor = sync.OnceValue(func() *zstd.Encoder {
	// The options are constants.
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(wire.MaxFrame))
	return z
})

func compressed(f wire.Frame) wire.Frame {
	if len(f.Literals) > 0 {
		f.Literals = compressor().EncodeAll(f.Literals, nil)
		f.Coding = 3
	}
	return f
}
