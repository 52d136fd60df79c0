package codec

import (
	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// A codecPair holds a writing and a reading codec with equal state, for testing one rule of the syntax.
type codecPair struct {
	t    tester
	w, r codec
}

// newCodecPair returns two codecs with n flows of TCP over IPv4 that use timestamps.
func newCodecPair(t tester, n int) *codecPair {
	p := &codecPair{t: t}
	for _, x := range [...]*codec{&p.w, &p.r} {
		x.init(wire.DefaultLimits)
		x.models = new(models)
		l := x.layouts.enter(stampedLayout(t), 0)
		for i := range n {
			x.enterContext(cidAt(uint32(i)), &context{
				key: parsers.FlowKey{Version: 4, Proto: ip.TCP, SrcPort: uint16(i + 1)}, layout: l,
			})
		}
	}
	return p
}

// stampedLayout returns a layout of TCP over IPv4 with timestamps.
func stampedLayout(t tester) *layout {
	f, _ := describe(t, codectest.Segment{TSval: 1}.Packet())
	return f.layout
}

// both applies a change to both states.
func (p *codecPair) both(change func(s *state)) {
	change(&p.w.state)
	change(&p.r.state)
}

// see pairs flow i with a reverse direction that has the view v.
func (p *codecPair) see(i int, v view) {
	p.both(func(s *state) {
		for len(s.views.table) <= i {
			s.views.table = append(s.views.table, view{})
		}
		v.valid = true
		s.views.table[i] = v
		s.pair(cidAt(uint32(i)), peerCIDAt(uint32(i)))
	})
}

// group returns a group with one member for each flow, using the flow's current layout.
func (p *codecPair) group(x *codec) *Group {
	g := &Group{Kind: TCP4, Flags: parsers.FlagACK}
	for i, f := range x.contexts {
		g.Members = append(g.Members, Member{context: f, cid: cidAt(uint32(i)), layout: f.layout})
	}
	return g
}

// code uses rule to write a group that fill has prepared, and to read it back. It returns both groups and the cost
// in bits, and checks that the states are equal afterwards.
func (p *codecPair) code(fill func(g *Group), rule func(*codec, *Group) error) (written, read *Group, bits float64) {
	p.t.Helper()
	return p.codeShared(fill, nil, rule)
}

// codeShared is like code, but first applies share to both groups, to set the parts that the decoder would already
// know.
func (p *codecPair) codeShared(fill, share func(g *Group), rule func(*codec, *Group) error) (written, read *Group, bits float64) {
	p.t.Helper()
	written, read = p.group(&p.w), p.group(&p.r)
	if share != nil {
		share(written)
		share(read)
	}
	fill(written)
	p.w.coder.Write(nil)
	if err := rule(&p.w, written); err != nil {
		p.t.Fatal(err)
	}
	bits = p.w.coder.Cost()
	p.r.coder.Read(p.w.coder.Finish())
	if err := rule(&p.r, read); err != nil {
		p.t.Fatal(err)
	}
	if !p.r.coder.Complete() {
		p.t.Fatal("the reader did not read all that was written")
	}
	if d := codectest.Differ(&p.w, &p.r, true); d != "" {
		p.t.Fatalf("the states of the writer and the reader differ at %s", d)
	}
	return written, read, bits
}

// refused writes an invalid group with rule, ignoring the encoder's error, and returns the decoder's error.
func (p *codecPair) refused(fill func(g *Group), rule func(*codec, *Group) error) error {
	g := p.group(&p.w)
	fill(g)
	p.w.coder.Write(nil)
	_ = rule(&p.w, g)
	p.r.coder.Read(p.w.coder.Finish())
	return rule(&p.r, p.group(&p.r))
}

// steady returns the cost of a rule in bits after it has been trained n times.
func (p *codecPair) steady(n int, fill func(g *Group), rule func(*codec, *Group) error) (bits float64) {
	p.t.Helper()
	for range n + 1 {
		_, _, bits = p.code(fill, rule)
	}
	return bits
}

// atMost and atLeast check a cost in bits.
func atMost(t tester, what string, bits, most float64) {
	t.Helper()
	if bits > most {
		t.Fatalf("%s: %.2f bits, expected %.2f at most", what, bits, most)
	}
}

func atLeast(t tester, what string, bits, least float64) {
	t.Helper()
	if bits < least {
		t.Fatalf("%s: %.2f bits, expected %.2f at least", what, bits, least)
	}
}

// each returns a function that calls fill for every member of a group.
func each(fill func(i int, mb *Member)) func(*Group) {
	return func(g *Group) {
		for i := range g.Members {
			fill(i, &g.Members[i])
		}
	}
}
