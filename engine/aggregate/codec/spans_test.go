package codec

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"sheaf/engine/aggregate/codec/codectest"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// The next template is predicted by the previous one: the flow's last for a single segment, and the last
// multi-member group's for a group with several members.
func TestTemplateBefore(t *testing.T) {
	c := newTestEncoder(t, 2)
	a, b, dropped := c.templates.take(9), c.templates.take(9), c.templates.take(9)
	c.templates.drop(dropped)
	at := c.templates.at
	single := func(f *context) *Group {
		return &Group{single: true, Members: []Member{{context: f}}}
	}
	for _, tt := range []struct {
		name string
		g    *Group
		last templateNumber
		want *templateNumber
	}{
		{"a single segment", single(&context{template: a}), b, &at(a).next},
		{"a flow's first", single(&context{}), b, nil},
		{"behind a template that was dropped", single(&context{template: dropped}), b, nil},
		{"a packet as it is", &Group{single: true}, b, nil},
		{"several", &Group{Members: []Member{{context: &context{template: a}}}}, b, &at(b).follow},
		{"the first of several", &Group{}, templateNumber{}, nil},
		{"several, behind a template that was dropped", &Group{}, dropped, nil},
	} {
		c.lastTemplate = tt.last
		if got := c.before(tt.g); got != tt.want {
			t.Errorf("%s: %p, expected %p", tt.name, got, tt.want)
		}
	}
}

// Only a group with several members sets lastTemplate, to its first span's template.
func TestLearnSpans(t *testing.T) {
	spans := []Span{{template: templateAt(4)}, {template: templateAt(5)}}
	for _, tt := range []struct {
		name string
		g    Group
		want templateNumber
	}{
		{"several", Group{Kind: TCP4, Spans: spans}, templateAt(4)},
		{"one", Group{Kind: TCP4, Spans: spans, single: true}, templateAt(9)},
		{"a packet as it is", Group{Kind: Verbatim, Spans: spans}, templateAt(9)},
	} {
		var x codec
		x.lastTemplate = templateAt(9)
		x.learnSpans(&tt.g)
		if x.lastTemplate != tt.want {
			t.Errorf("%s: the last template is %v, expected %v", tt.name, x.lastTemplate, tt.want)
		}
	}
}

// enterTemplate marks a template as most recently used, and as the successor of the previous one.
func TestEnterTemplate(t *testing.T) {
	c := newTestEncoder(t, 0)
	c.templates, c.limits.Templates = templates{table: make([]*template, 0, 3)}, 3
	a, b := c.templates.put("a", 3, 100), c.templates.put("bb", 3, 100)
	c.clock = 700
	c.templates.at(a).clock = 200
	p := payloadCoding{before: &c.templates.at(b).follow}
	c.enterTemplate(&Span{template: a, known: true}, &p)
	if c.templates.newest != a || c.templates.at(b).follow != a || p.before != &c.templates.at(a).next {
		t.Errorf("the newest is %v, behind b comes %v", c.templates.newest, c.templates.at(b).follow)
	}

	// A new template inherits its base's newest body and clock.
	s := Span{base: a}
	c.enterTemplate(&s, &p)
	n := s.template
	if n != templateAt(2) || c.templates.newest != n || c.templates.at(a).next != n {
		t.Errorf("the new one is %v; behind a comes %v", n, c.templates.at(a).next)
	}
	if got := c.templates.at(n).clock; got != 200 {
		t.Errorf("a template of a base of 200 is of %d", got)
	}
	if got := string(c.base(&s)); got != "a" {
		t.Errorf("its body is written against %q", got)
	}
	c.scratch[0] = 'x'
	if string(c.templates.at(a).body(0)) != "a" {
		t.Error("what it is written against is no copy of the base's body")
	}
	s.base = templateNumber{}
	if got := c.base(&s); got != nil {
		t.Errorf("without a base its body is written against %q", got)
	}

	// A new template without a base replaces the least recently used one.
	s = Span{}
	c.enterTemplate(&s, &payloadCoding{})
	if s.template != b || c.templates.at(b).clock != 700 || c.templates.at(b).count != 0 {
		t.Errorf("the new one is %v, of %d, with %d bodies", s.template, c.templates.at(b).clock, c.templates.at(b).count)
	}
	if got := c.base(&s); got != nil {
		t.Errorf("without a base its body is written against %q", got)
	}

	// The base itself may be the template that is evicted.
	c.templates.touch(n)
	c.templates.touch(b)
	s = Span{base: a}
	c.enterTemplate(&s, &payloadCoding{})
	if s.template != a || string(c.base(&s)) != "a" || c.templates.at(a).clock != 200 {
		t.Errorf("the new one is %v, its body is written against %q", s.template, c.base(&s))
	}

	// The successor is recorded even if the previous template has just been evicted.
	c.templates.touch(b)
	p = payloadCoding{before: &c.templates.at(n).next}
	s = Span{}
	c.enterTemplate(&s, &p)
	if s.template != n || c.templates.at(n).next != n {
		t.Errorf("the new one is %v; behind the one that was evicted comes %v", s.template, c.templates.at(n).next)
	}
}

// A span of an existing template is predicted from that template's newest body, and its base is ignored.
func TestBaseOfAKnownTemplate(t *testing.T) {
	c := newTestEncoder(t, 0)
	n := c.templates.put("old", 3, 100)
	c.templates.remember(n, []byte("new"), 0, 100)
	c.scratch = []byte("base")
	if got := string(c.base(&Span{template: n, known: true, base: n})); got != "new" {
		t.Errorf("written against %q", got)
	}
	m := c.templates.take(3) // This is like a template whose bodies were all too long to store.
	if got := c.base(&Span{template: m, known: true, base: n}); got != nil {
		t.Errorf("written against %q", got)
	}
}

// A template that follows in the usual order costs almost nothing, and any other costs its index.
func TestTemplateGuess(t *testing.T) {
	x := newExchange(t, Config{})
	s := codectest.Segment{Client: 1, Flags: 0x18}
	send := func(round int, topic string) (bits float64) {
		s.Payload = codectest.Publish(topic, fmt.Sprint("body ", round), 0)
		f := x.send(0, s.Packet())
		s.Seq += uint32(len(s.Payload))
		return f.groups[0].Cost.Bodies
	}
	topics := []string{"one", "two", "three", "four"}
	last := 0.0
	for round := range 20 {
		last = 0
		for _, topic := range topics {
			last += send(round, topic)
		}
	}
	if last > 24 {
		t.Errorf("four topics in an order that is known cost %.1f bits", last)
	}
	if other := send(20, "three"); other < last/4+2 {
		t.Errorf("another topic costs %.1f bits, the one expected %.1f", other, last/4)
	}
	e := x.encoder(0)
	for i := range topics {
		want := templateAt(uint32((i + 1) % 4))
		if i == 3 {
			want = templateAt(2)
		}
		if got := e.templates.table[i].next; got != want {
			t.Errorf("behind template %d comes %v, expected %v", i, got, want)
		}
	}
}

// A body of up to maxBody bytes is stored. A repeat of a stored body is not stored again, but sets the template's
// exact flag.
func TestLearnBody(t *testing.T) {
	if maxBody != 1<<14 {
		t.Errorf("a remembered body has %d bytes, SPEC.md section 6.5 says 16384", maxBody)
	}
	var x codec
	x.limits = wire.DefaultLimits
	x.clock = 9
	n := x.templates.take(1)
	at := x.templates.at(n)
	learn := func(body string, depth int) { x.learnBody(&Span{template: n, Body: []byte(body), depth: depth}) }
	long := strings.Repeat("x", maxBody)
	learn(long, -1)
	if at.count != 1 || at.clock != 9 || at.exact {
		t.Errorf("%d bodies, of %d, a copy: %t", at.count, at.clock, at.exact)
	}
	learn(long+"x", -1)
	if at.count != 1 || x.templates.bytes != maxBody {
		t.Errorf("%d bodies of %d bytes", at.count, x.templates.bytes)
	}
	learn(long, 0)
	if at.count != 1 || !at.exact {
		t.Errorf("%d bodies, a copy: %t", at.count, at.exact)
	}
	learn("other", -1)
	if at.count != 2 || at.exact || string(at.body(0)) != "other" {
		t.Errorf("%d bodies, a copy: %t", at.count, at.exact)
	}
	m := x.templates.take(2)
	x.learnBody(&Span{template: m, Body: []byte("x"), depth: 0})
	if x.templates.at(m).exact {
		t.Error("a template without bodies had a copy")
	}
}

// A repeat of a stored body costs almost nothing. Once the body has left the template, it is modelled again.
func TestCopies(t *testing.T) {
	x := newExchange(t, Config{})
	s := codectest.Segment{Client: 1, Flags: 0x18}
	send := func(body string) (depth int, bits float64) {
		s.Payload = codectest.Publish("topic", body, 0)
		f := x.send(0, s.Packet())
		s.Seq += uint32(len(s.Payload))
		return f.groups[0].Spans[0].depth, f.groups[0].Cost.Bodies
	}
	for _, step := range []struct {
		body string
		want int
	}{{"a", -1}, {"a", 0}, {"b", -1}, {"a", 1}, {"c", -1}, {"d", -1}, {"a", 3}, {"e", -1}, {"a", -1}, {"b", -1}} {
		if depth, _ := send(step.body); depth != step.want {
			t.Errorf("%s is body %d, expected %d", step.body, depth, step.want)
		}
	}
	for range 20 {
		send("b")
	}
	if _, bits := send("b"); bits > 1.5 {
		t.Errorf("a copy costs %.1f bits", bits)
	}
}

// Repeats are predicted for each template, so a constant topic stays cheap when it alternates with a changing one.
func TestCopiesByTemplate(t *testing.T) {
	x := newExchange(t, Config{})
	s := codectest.Segment{Client: 1, Flags: 0x18}
	same := 0.0
	for round := range 60 {
		for _, topic := range []string{"same", "other"} {
			body := "body"
			if topic == "other" {
				body = fmt.Sprint("body ", round)
			}
			s.Payload = codectest.Publish(topic, body, 0)
			f := x.send(0, s.Packet())
			s.Seq += uint32(len(s.Payload))
			if topic == "same" {
				same = f.groups[0].Cost.Bodies
			}
		}
	}
	if same > 0.5 {
		t.Errorf("a body that is always the same costs %.2f bits", same)
	}
}

// A timestamp in a body is predicted from the time since the template's last body, so it costs almost nothing.
func TestElapsed(t *testing.T) {
	x := newExchange(t, Config{})
	s := codectest.Segment{Client: 1, Flags: 0x18, TSval: 1000, TSecr: 1}
	cost := 0.0
	for round := range 30 {
		pause := uint32(100 + round*round%17*10)
		s.TSval += pause
		s.Payload = codectest.Publish("t", fmt.Sprint(`{"ts":`, 1795986473880+int64(s.TSval), `}`), 0)
		cost = x.send(0, s.Packet()).groups[0].Cost.Bodies
		s.Seq += uint32(len(s.Payload))
	}
	if cost > 3 {
		t.Errorf("a time that goes on costs %.1f bits", cost)
	}
}

// Literal bytes are stored outside the control field, and are counted in the span and the group.
func TestLiteralsAreCounted(t *testing.T) {
	x := newExchange(t, Config{})
	s := codectest.Segment{Client: 1, Flags: 0x18, Payload: randomOf(1400, 1)}
	f := x.send(0, s.Packet())
	if g := &f.groups[0]; !g.Spans[0].literal || g.Spans[0].Literals != 1400 || g.Cost.Literals != 1400 || !bytes.Equal(f.Literals, s.Payload) {
		t.Errorf("of 1400 bytes %d are counted, %d in the group, %d are literals", g.Spans[0].Literals, g.Cost.Literals, len(f.Literals))
	}
	s.Seq += 1400
	f = x.send(0, s.Packet())
	if g := &f.groups[0]; g.Spans[0].Literals != 0 || g.Cost.Literals != 0 || len(f.Literals) != 0 {
		t.Errorf("of a copy %d are counted, %d are literals", g.Spans[0].Literals, len(f.Literals))
	}
}

// A segment may hold more messages of one topic than a template stores, and a message may repeat the one before
// it.
func TestSpansOfOneTemplate(t *testing.T) {
	x := newExchange(t, Config{})
	s := codectest.Segment{Client: 1, Flags: 0x18}
	for round := range 5 {
		s.Payload = nil
		for i := range 2 * templateDepth {
			s.Payload = append(s.Payload, codectest.Publish("topic", fmt.Sprint("body ", 100*round+i/2), 0)...)
		}
		f := x.send(0, s.Packet())
		s.Seq += uint32(len(s.Payload))
		var depths []int
		for i := range f.groups[0].Spans {
			depths = append(depths, f.groups[0].Spans[i].depth)
		}
		if want := []int{-1, 0, -1, 0, -1, 0, -1, 0}; !slices.Equal(depths, want) {
			t.Errorf("round %d: the spans are bodies %v, expected %v", round, depths, want)
		}
	}
	if e := x.encoder(0); len(e.templates.table) != 1 || e.templates.table[0].next != templateAt(0) {
		t.Errorf("%d templates; behind the first comes %v", len(e.templates.table), e.templates.table[0].next)
	}
}

// Decoding a segment's second modelled body does not overwrite the first.
func TestTwoEdits(t *testing.T) {
	x := newExchange(t, Config{})
	s := codectest.Segment{Client: 1, Flags: 0x18}
	for round := range 5 {
		s.Payload = append(codectest.Publish("one", fmt.Sprint("body ", round), 0), codectest.Publish("two", fmt.Sprint("other ", 7*round), 0)...)
		if f := x.send(0, s.Packet()); len(f.groups[0].Spans) != 2 || f.groups[0].Spans[0].literal || f.groups[0].Spans[1].literal {
			t.Errorf("round %d: %d spans, not two edits", round, len(f.groups[0].Spans))
		}
		s.Seq += uint32(len(s.Payload))
	}
}

// The usual span count of one costs nothing once it has been learned.
func TestSpanCount(t *testing.T) {
	c := newTestEncoder(t, 0)
	count := func(n int, single bool) int {
		g := &Group{Spans: make([]Span, n), single: single}
		return c.bits(func() {
			if p, err := c.codeSpanCount(g); err != nil || p.number != n || p.left != wire.MaxPacket {
				t.Errorf("%d spans: %+v, %v", n, p, err)
			}
		})
	}
	for range 30 {
		count(1, true)
	}
	if got := count(1, true); got != 0 {
		t.Errorf("one span costs %d bits", got)
	}
	if got := count(1, false); got != 1 {
		t.Errorf("one span of several segments costs %d bits at first", got)
	}
	for _, n := range []int{2, 300, MaxSpans} {
		count(n, true)
	}
}

// Holes that match the template's cost almost nothing. Others are coded in full and stored at both ends.
func TestHolesOfATemplate(t *testing.T) {
	w, r := newTestEncoder(t, 0), newTestEncoder(t, 0)
	for _, c := range []*testEncoder{w, r} {
		c.templates.take(9)
	}
	body := []byte("a body with holes")
	first := []Hole{{at: 0, kind: parsers.HoleMask, width: withKey}, {at: 5, kind: parsers.HoleDecimal, counter: 3, step: 1}, {at: 17, kind: parsers.HoleBig, width: 8, counter: 1}}
	for i, holes := range [][]Hole{nil, first, first, {{at: 17, kind: parsers.HoleText, counter: 2}}, nil, nil} {
		s := Span{template: templateAt(0), Body: body, Holes: holes}
		cost := w.bits(func() {
			if err := w.codeHoles(&s); err != nil {
				t.Errorf("encoding the holes %v: %v", holes, err)
			}
			w.learnHoles(&s)
		})
		if same := i == 0 || i == 2 || i == 5; same != (cost <= 2) {
			t.Errorf("%d: holes %v cost %d bits", i, holes, cost)
		}
		r.coder.Read(w.coder.Finish())
		got := Span{template: templateAt(0), Body: body}
		if err := r.codeHoles(&got); err != nil || !slices.Equal(got.Holes, holes) {
			t.Errorf("%d: holes %v were read as %v: %v", i, holes, got.Holes, err)
		}
		r.learnHoles(&got)
		if !slices.Equal(r.templates.at(templateAt(0)).holes, holes) {
			t.Errorf("%d: the template has holes %v", i, r.templates.at(templateAt(0)).holes)
		}
	}
	if got := len(r.holes); got != 3+3+1 {
		t.Errorf("%d holes are held for the group", got)
	}
}

// The decoder validates the position and width of a WebSocket mask.
func TestMaskHolesOfFrames(t *testing.T) {
	mask := func(width uint8) Hole { return Hole{kind: parsers.HoleMask, width: width} }
	for i, want := range map[int][]bool{0: {true, true, true, true, true, false}, 1: make([]bool, 6)} {
		for width, want := range want {
			if got := mask(uint8(width)).valid(i); got != want {
				t.Errorf("hole %d, mask of width %d: %t, want %t", i, width, got, want)
			}
		}
	}
	s := Span{Body: []byte("head, body"), Holes: []Hole{mask(withKey)}}
	s.Holes[0].at = len(s.Body)
	b := append([]byte("head, body"), 1, 2, 3, 4)
	s.mask(b, 0x01020304)
	if string(b) != "head, body\x01\x02\x03\x04" {
		t.Errorf("a mask of nothing: %q", b)
	}
}
