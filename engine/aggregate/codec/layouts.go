package codec

import (
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// maxLayouts bounds the table of header layouts. A lane whose template limit is lower uses that limit instead. The
// test captures have 1 to 34 layouts. Backbone traces have a few hundred, of which few are in use at a time.
const maxLayouts = 256

// layouts is the table of header layouts that both ends know. When it is full, the least recently used entry is
// evicted. A flow may keep using its last layout after that eviction, and a layout that is added again gets a new
// entry. An entry therefore never changes its index, and each flow points to the same entry at both ends.
type layouts struct {
	table []*layout
	max   int
	last  *layout                            // the entry most recently added or selected by index
	after [2 * (maxLayouts + 1)]layoutNumber // for each entry, the one that replaced it in a flow last time
}

func (t *layouts) init(limits *wire.Limits) {
	t.max = min(maxLayouts, int(limits.Templates))
}

// enter adds a copy of l to the table, marked as used by the given group.
func (t *layouts) enter(l *layout, group groupNumber) *layout {
	at := len(t.table)
	if at < t.max {
		t.table = append(t.table, nil)
	} else {
		at = t.oldest(group)
	}

	e := *l
	e.number = layoutAt(uint32(at))
	e.used = group
	t.table[at] = &e
	return &e
}

// oldest returns the index of the least recently used layout. group is the current group.
func (t *layouts) oldest(group groupNumber) (at int) {
	for i, l := range t.table {
		if group-l.used > group-t.table[at].used {
			at = i
		}
	}
	return at
}

// at returns the entry with number n, or nil if there is none.
func (t *layouts) at(n layoutNumber) *layout {
	if n.index() >= uint32(len(t.table)) {
		return nil
	}
	return t.table[n.index()]
}

// guess returns a pointer to the number of the layout that last followed l in a flow. l is a table entry or nil.
// Segments with SYN set, for which first is true, have separate predictions.
func (t *layouts) guess(l *layout, first bool) *layoutNumber {
	i := 0
	if l != nil {
		i = 2 * (int(l.number.index()) + 1)
	}
	if first {
		i++
	}
	return &t.after[i]
}

// orFirst returns n, or the number of the first entry if n is none. The first entry is the default prediction.
func orFirst(n layoutNumber) layoutNumber {
	if n.none() {
		return layoutAt(0)
	}
	return n
}

// codeLayouts codes each member's header layout. The options, from cheapest to most expensive, are the flow's
// previous layout, the layout that followed that one last time (as data headers follow a SYN's), any table entry,
// and a new layout. Afterwards each member points to the shared entry.
func (x *codec) codeLayouts(g *Group) error {
	res := x.column(len(g.Members))
	for i := range x.knownMembers(g) {
		if mb := &g.Members[i]; mb.context.layout == nil || !mb.layout.same(mb.context.layout) {
			res[i] = 1
		}
	}

	x.models.layout[g.payload].Code(&x.coder, res)

	for i := range g.Members {
		mb := &g.Members[i]
		if res[i] == 0 {
			mb.layout = mb.context.layout
		} else if err := x.codeLayout(mb, g.Flags&parsers.FlagSYN != 0); err != nil {
			return err
		}
		if mb.layout == nil || mb.layout.kind != g.Kind || mb.layout.proto != mb.context.key.Proto {
			return invalid("layout of another kind")
		}
	}
	return nil
}

// codeLayout codes a member's layout when it differs from the flow's previous one. first is true if the segment
// has SYN set.
func (x *codec) codeLayout(mb *Member, first bool) error {
	md := x.models
	t := &x.layouts
	l := mb.layout // nil in the decoder
	is := func(e *layout) bool { return l != nil && e != nil && e.same(l) }

	guess := t.guess(mb.context.layout, first)
	if next := t.at(orFirst(*guess)); next != nil && x.coder.Bool(&md.layoutNext, is(next)) {
		mb.layout = next
		return nil
	}

	var hint layoutNumber
	if l != nil {
		hint = orFirst(l.number)
	}
	if x.coder.Bool(&md.layoutNew, !is(t.at(hint))) {
		shape, err := x.codeNewLayout(l, mb.context.key.Proto)
		if err != nil {
			return err
		}

		if len(t.table) == t.max {
			x.extras += layoutBytes // Contexts may still point to the evicted layout.
		}
		mb.layout = t.enter(shape, x.group)
		shape.number = mb.layout.number
	} else {
		mb.layout = t.at(layoutAt(x.coder.Index(hint.index(), uint32(len(t.table)))))
		if mb.layout == nil {
			return invalid("layout unknown")
		}
	}

	t.last = mb.layout
	*guess = mb.layout.number
	return x.checkWork()
}

// codeNewLayout codes a layout's bytes, each predicted from the last layout that was coded. l is the layout to
// write, or nil in the decoder.
func (x *codec) codeNewLayout(l *layout, proto uint8) (*layout, error) {
	md := x.models
	var b, was []byte
	var ip int
	if l != nil {
		b = l.bytes
		ip = l.ip
	}
	if last := x.layouts.last; last != nil {
		was = last.bytes
	}

	ip = int(md.layoutLen.Uint(&x.coder, uint64(ip)))
	n := int(md.layoutLen.Uint(&x.coder, uint64(len(b))))
	if n < v4Len || n > maxHeader {
		return nil, invalid("length of a layout")
	}

	x.scratch = append(x.scratch[:0], b...)
	if l == nil {
		x.scratch = append(x.scratch, make([]byte, n)...)
	}
	b = x.scratch

	for i := range n {
		var old byte
		if i < len(was) {
			old = was[i]
		}
		if x.coder.Bool(&md.layoutSame, b[i] == old) {
			b[i] = old
		} else {
			b[i] = byte(x.coder.Bits(uint64(b[i]), 8))
		}
	}

	if l != nil {
		return l, nil
	}
	l, ok := newLayout(b, ip, proto)
	if !ok {
		return nil, invalid("layout")
	}
	return l, nil
}
