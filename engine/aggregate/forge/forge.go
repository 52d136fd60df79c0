// Package forge writes the frames of a hostile peer. Only tests import it.
//
// A [Peer] has an Encoder and none of a Merger's restraint: groups, spans, holes and flows are
// what it is told, so its frames are well formed and ask for what no traffic would. attacks.go
// has those that cost a reader most, and grammar.go makes frames of a fuzzer's bytes.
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

// A Peer writes one direction of a lane for an epoch. Its packets are those of package
// codectest: from 10.1.0.0/16 to 10.2.0.10.
type Peer struct {
	Frames [][]byte // that its attacks have written, in their order
	Port   uint16   // that their segments go to

	cfg     codec.Config
	encoder *codec.Encoder
	decoder *codec.Decoder // of its own frames, for their digests; or of the other end's, see Hear
	refused bool           // by the decoder
	parser  parsers.Decoder
	slots   map[int]*slot
	next    codec.Frame
	groups  int // of all frames
}

// A slot is a CID, and the flow that has it.
type slot struct {
	flow  codec.Flow
	group int // the last with a member of it
}

// New returns a Peer at the start of an epoch.
func New(cfg codec.Config) *Peer {
	p := &Peer{cfg: cfg, Port: 1883, slots: map[int]*slot{}}
	p.encoder, p.decoder = codec.New(cfg)
	return p
}

// span returns one of the template of a key.
func span(key int, body []byte, holes ...parsers.Hole) codec.Span {
	s := codec.Span{Body: body, Advice: codec.Advice{Protocol: 1, Key: uint64(key)}}
	for i := range holes {
		s.Holes = append(s.Holes, codec.HoleOf(&holes[i], 0))
	}
	return s
}

// group begins a group, which is a verbatim packet until it has a member.
func (p *Peer) group(spans ...codec.Span) *codec.Group {
	p.groups++
	p.next.Groups = append(p.next.Groups, codec.Group{Spans: spans})
	return &p.next.Groups[len(p.next.Groups)-1]
}

// member adds the headers of a packet to the last group, under the CID of slot n, which a flow
// that has it gives up. It does nothing where that cannot be written.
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
	s, inFrame := old, old.group > p.groups-len(p.next.Groups)
	if s.flow.Key != seg.Key {
		s = &slot{flow: codec.Flow{Key: seg.Key}}
	}
	if !ok || len(g.Members) > 0 && kind != g.Kind || old.group == p.groups || s != old && inFrame {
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
	p.slots[n], s.group = s, p.groups
	g.Kind, g.Flags = kind, seg.Flags
	g.Members, g.Values = append(g.Members, *mb), append(g.Values, values...)
}

// segment returns an acknowledgement of the n-th flow, which a host answers with a reset.
func (p *Peer) segment(n int, options ...byte) []byte {
	b := codectest.Segment{Client: 256 + n%(1<<14), Port: n >> 14, Flags: parsers.FlagACK, Options: options}.Packet()
	binary.BigEndian.PutUint16(b[22:], p.Port)
	codectest.FixSum(b)
	return b
}

// encode makes a frame of the groups so far, without a digest.
func (p *Peer) encode() wire.Frame {
	r := p.encoder.Encode(p.next, nil, nil)
	p.next = codec.Frame{Now: p.next.Now}
	return wire.Frame{Control: r.Control, Literals: r.Literals}
}

// write adds a frame to Frames, with the digest that its reader is going to find.
func (p *Peer) write(f wire.Frame) {
	if !p.refused {
		r, err := p.decoder.Decode(f.Control, f.Literals)
		f.Digest, p.refused = r.Digest, err != nil
	}
	p.Frames = append(p.Frames, wire.AppendFrame(nil, compressed(f)))
}

func (p *Peer) flush() { p.write(p.encode()) }

var compressor = sync.OnceValue(func() *zstd.Encoder {
	z, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(wire.MaxFrame)) // fails for wrong options only
	return z
})

func compressed(f wire.Frame) wire.Frame {
	if len(f.Literals) > 0 {
		f.Literals, f.Coding = compressor().EncodeAll(f.Literals, nil), 3
	}
	return f
}
