package codec

import (
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
)

// learn updates the members' contexts and the template's recipient set after a group has been coded. State that
// later parts of the same group depend on was already updated while coding: new contexts, member order, templates,
// bodies, layouts, hole values and TSval offsets.
func (x *codec) learn(g *Group) {
	if g.Kind == Verbatim {
		return
	}

	for i := range g.Members {
		mb := &g.Members[i]
		f := mb.context
		f.layout = mb.layout
		f.layout.used = x.group
		f.sums = mb.sums()
		if mb.ipSumMode != ipSumCorrect {
			f.ipSum = mb.ipSum
		}

		f.clock = x.clock
		if n := len(g.Spans); n > 0 {
			f.template = g.Spans[n-1].template
		}

		if g.Kind.v4() {
			f.idStep = 0
			if mb.id != f.id {
				f.idStep = 1
			}
			f.id = mb.id
		} else {
			f.label = mb.label
		}

		if g.Kind.TCP() {
			x.learnTCP(g, mb, uint32(g.Size(i)))
		}
	}

	x.learnSet(g)
	x.evictExtras()
}

// learnTCP updates a TCP flow's context after a segment with n bytes of payload. It also records the segment in
// x.items, from which the reverse direction predicts its headers.
func (x *codec) learnTCP(g *Group, mb *Member, n uint32) {
	f := mb.context
	end := mb.seq + n
	// SYN and FIN each occupy a sequence number (RFC 9293 section 3.4).
	if g.Flags&parsers.FlagSYN != 0 {
		end++
	}
	if g.Flags&parsers.FlagFIN != 0 {
		end++
	}

	// A retransmission does not move the flow's end backwards, but a new connection may.
	if !f.started || g.Flags&parsers.FlagSYN != 0 || !seqnum.Value(end).LessThan(seqnum.Value(f.end)) {
		f.end = end
	}

	x.learnWindow(f, mb.window, g.Flags)
	if mb.layout.sack != 0 {
		x.rareFieldsOf(f).sack = *mb.sack
	} else if f.rare != nil {
		f.rare.sack = sack{}
	}

	f.syn = g.Flags&parsers.FlagSYN != 0
	f.ack = mb.ack
	f.started = true
	if mb.layout.tsval != 0 {
		f.hasTSval = true
		f.tsecr = mb.tsecr
	}

	x.items = append(x.items, item{
		key: f.key, cid: mb.cid, fresh: mb.fresh, reverse: f.reverse, payload: len(g.Spans) > 0,
		begin: mb.seq, end: f.end, ack: mb.ack, hasAck: g.Flags&parsers.FlagACK != 0,
		hasTSval: mb.layout.tsval != 0, tsval: mb.tsval,
	})
	x.views.expected.remove(mb.cid)
}

// learnWindow records a flow's receive window and how much it grew. A window that shrinks, as it does when the
// application is not reading, is predicted to stay the same.
func (s *state) learnWindow(f *context, window uint16, flags uint8) {
	switch {
	case !f.started:
		s.freshWindow = window
	case f.firstAfterSYN(flags):
		f.step = 0
		s.openWindow = window
	default:
		f.step = window - f.window
		if f.step > 1<<15 {
			f.step = 0
		}
	}
	f.window = window
}

// learnSet updates the set of flows that receive the group's template. It adds new members, and drops flows that
// were absent from setMisses groups in a row.
func (x *codec) learnSet(g *Group) {
	// A later span of the group may have evicted the template of the first.
	if len(g.Members) < setMinimum || (len(g.Spans) > 0 && !x.templates.holds(g.Spans[0].template)) {
		return
	}

	set := x.set(g)
	grown := 0
	keep := (*set)[:0]
	for _, e := range *set {
		switch {
		case x.context(e.cid) == nil:
			continue
		case x.marked(e.cid):
			x.marks[e.cid.index()]-- // Unmark the flow, so that the loop below does not add it again.
			e.misses = 0
		default:
			e.misses++
		}
		if e.misses < setMisses {
			keep = append(keep, e)
		}
	}

	limit := x.setLimit()
	for i := range g.Members {
		if c := g.Members[i].cid; x.marked(c) && len(keep) < limit {
			keep = append(grow(keep, len(keep)+1, &grown), setMember{cid: c})
		}
	}
	*set = keep

	// A template's set counts towards the limit for bodies, whereas ackSet does not.
	if len(g.Spans) > 0 {
		x.templates.bytes += grown
		x.templates.trim(x.templates.newest, int(x.limits.Bodies))
	}
}
