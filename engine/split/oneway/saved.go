package oneway

import (
	"slices"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/wsframe"
)

// This file takes a connection to the gateway's next process.

// Save returns the connection's state, or nil if it is not followed. During a login, the state can have a password.
func (c *Conn) Save(now time.Duration) *carryover.OneWay {
	ls := c.layers
	if ls == nil {
		return nil
	}

	saved := &carryover.OneWay{
		IsServer: c.host == server, AnswersUntil: carryover.MomentOf(now, c.answersUntil),
		Outer: ls.outer.save(), Inner: ls.inner.save(),
	}
	for from, f := range ls.frames {
		saved.Frames[from] = carryover.MaskedPayload{Left: f.left, Key: f.key, Phase: f.phase}
	}
	return saved
}

// Restore undoes Save for a connection that has carried bytes. After a damaged state, the connection is not followed.
func (c *Conn) Restore(now time.Duration, saved *carryover.OneWay) {
	*c = Conn{isBegun: true}
	ls := &layers{inner: layer{isInner: true}}
	if saved == nil || !ls.outer.restore(&saved.Outer) || !ls.inner.restore(&saved.Inner) {
		return
	}

	for from, f := range saved.Frames {
		ls.frames[from] = frame{left: f.Left, key: f.Key, phase: f.Phase % wsframe.KeySize}
	}
	c.layers = ls
	c.answersUntil = saved.AnswersUntil.Reading(now)
	if saved.IsServer {
		c.host = server
	}
}

func (l *layer) save() (saved carryover.OneWayLayer) {
	if l.dialect != nil {
		saved.Dialect, saved.Memory = l.dialect.save()
	}
	for from, c := range l.cutters {
		saved.Units[from] = carryover.OneWayUnit{
			Head: slices.Clone(c.head), Kind: uint8(c.unit.kind), Left: c.unit.size, EndsAtNUL: c.unit.endsAtNUL, IsCall: c.unit.isCall,
		}
	}
	return saved
}

func (l *layer) restore(saved *carryover.OneWayLayer) bool {
	for _, p := range protocols {
		d := p.newDialect()
		if name, _ := d.save(); name == saved.Dialect {
			d.restore(saved.Memory)
			l.dialect = d
		}
	}

	for from, u := range saved.Units {
		l.cutters[from] = cutter{
			head: slices.Clone(u.Head), unit: unit{kind: kind(u.Kind), size: u.Left, endsAtNUL: u.EndsAtNUL, isCall: u.IsCall},
		}
		if kind(u.Kind) > trailer || u.Left < 0 || !l.isUnfinished(u.Head, side(from)) {
			return false
		}
	}
	return l.dialect != nil || saved.Dialect == ""
}

// isUnfinished reports whether some bytes are too few to describe a unit.
func (l *layer) isUnfinished(head []byte, from side) bool {
	return len(head) == 0 || (len(head) < maxHead && l.read(head, from).kind == incomplete)
}

// A memory has what a dialect has learnt from earlier units.
type memory = [4]uint64

func flags(set ...bool) (m memory) {
	for i, isSet := range set {
		if isSet {
			m[i] = 1
		}
	}
	return m
}

func (w *webSocket) save() (string, memory) { return "websocket", flags(w.isUpgraded[:]...) }
func (w *webSocket) restore(m memory)       { w.isUpgraded = [sides]bool{m[client] != 0, m[server] != 0} }

func (a *amqp10) save() (string, memory) { return "amqp10", flags(a.isContinued[:]...) }
func (a *amqp10) restore(m memory)       { a.isContinued = [sides]bool{m[client] != 0, m[server] != 0} }

func (s *stomp) save() (string, memory) { return "stomp", flags(s.isAcknowledged) }
func (s *stomp) restore(m memory)       { s.isAcknowledged = m[0] != 0 }

func (m *mqtt) save() (string, memory) { return "mqtt", flags(m.hasProperties) }
func (m *mqtt) restore(saved memory)   { m.hasProperties = saved[0] != 0 }

func (a *amqp) save() (string, memory) {
	return "amqp", memory{uint64(a.confirmed[client]), uint64(a.confirmed[server]), uint64(a.oneWay[client]), uint64(a.oneWay[server])}
}

func (a *amqp) restore(m memory) {
	a.confirmed = [sides]channelSet{channelSet(m[0]), channelSet(m[1])}
	a.oneWay = [sides]channelSet{channelSet(m[2]), channelSet(m[3])}
}
