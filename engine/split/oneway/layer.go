package oneway

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxHead is the longest head that is read. maxPieces bounds the work, because a head is read again with each piece.
	maxHead   = 8 << 10
	maxPieces = 256
	// maxIdleHead is the largest buffer that is kept for the next head.
	maxIdleHead = 1 << 10
	// maxUnmasked is how many bytes of a WebSocket frame are unmasked at a time.
	maxUnmasked = 512
)

// A kind says what a unit is. A restart saves its number.
type kind uint8

const (
	incomplete kind = iota // The head needs more bytes.
	unreadable
	message // It is a one-way message, or a part of one.
	other   // A host may be waiting for it, or for its answer.
	// A trailer is STOMP's line end or an empty WebSocket frame. It belongs to a message before it in the same write.
	// Alone, it may be a heart-beat, or complete a request.
	trailer
	envelope // It is the header of a WebSocket frame with data.
)

// A unit is a frame or a packet of a protocol, as its head describes it.
type unit struct {
	kind      kind
	size      int64
	endsAtNUL bool // endsAtNUL is set if the unit goes on after size bytes, up to and including a NUL.
	isCall    bool // isCall is set if its answer may look like a one-way message.

	// An envelope is followed by so many bytes of payload, which are masked with the key.
	payload int64
	key     uint32
}

// properties are the fields with which a message shows that it is a call or an answer.
type properties struct{ hasReplyAddress, hasCorrelationID bool }

// unit returns the unit of a message, which is one-way only if isUnconfirmed is set and it has neither property.
func (p properties) unit(size int64, isUnconfirmed bool) unit {
	u := unit{kind: other, size: size, isCall: p.hasReplyAddress && !p.hasCorrelationID}
	if isUnconfirmed && p == (properties{}) {
		u.kind = message
	}
	return u
}

// layers are the protocol directly on TCP, and the one inside it if that is WebSocket.
type layers struct {
	outer, inner layer
	frames       [sides]frame
	unmasked     []byte // unmasked is owned, and only reused.
}

// A frame is the rest of a WebSocket frame's payload.
type frame struct {
	left  int64
	key   uint32
	phase uint8
}

// follow adds the next bytes of a direction to found, and reports whether it could read them.
func (ls *layers) follow(b []byte, from side, found *findings) bool {
	f := &ls.frames[from]
	for len(b) > 0 {
		if f.left > 0 {
			n := int(min(f.left, int64(len(b)), maxUnmasked))
			if !ls.followPayload(b[:n], from, found) {
				return false
			}
			b = b[n:]
			continue
		}

		n, u := ls.outer.advance(b, from)
		if u.kind == unreadable {
			return false
		}
		found.add(&u)
		*f = frame{left: u.payload, key: u.key} // An envelope has no bytes after its head.
		b = b[n:]
	}
	return true
}

func (ls *layers) followPayload(b []byte, from side, found *findings) bool {
	f := &ls.frames[from]
	if f.key != 0 {
		ls.unmasked = parsers.Mask(ls.unmasked[:0], b, f.key, f.phase)
		b = ls.unmasked
	}
	f.left -= int64(len(b))
	f.phase = (f.phase + uint8(len(b))) % 4

	for len(b) > 0 {
		n, u := ls.inner.advance(b, from)
		if u.kind == unreadable {
			return false
		}
		found.add(&u)
		b = b[n:]
	}
	return true
}

// A layer cuts both directions of one protocol into units.
type layer struct {
	dialect dialect // dialect is nil until the client's first bytes have shown it.
	isInner bool
	cutters [sides]cutter
}

// A cutter has a direction's position in its current unit.
type cutter struct {
	head   []byte // head is owned. It has the unit's bytes while that is incomplete.
	pieces int
	unit   unit // unit is incomplete between two units, and its size counts down.
}

// advance consumes the bytes of b that belong to a direction's current unit. It returns their number, and that unit.
func (l *layer) advance(b []byte, from side) (n int, u unit) {
	c := &l.cutters[from]
	if c.unit.kind == incomplete {
		l.readHead(b, from)
	}
	u = c.unit
	if u.kind == incomplete || u.kind == unreadable {
		return len(b), u
	}

	n = int(min(u.size, int64(len(b))))
	c.unit.size -= int64(n)
	if c.unit.size > 0 {
		return n, u
	}
	if u.endsAtNUL {
		i := bytes.IndexByte(b[n:], 0)
		if i < 0 {
			return len(b), u
		}
		n += i + 1
	}
	c.unit = unit{}
	return n, u
}

// readHead tries to describe the current unit with its next bytes, and keeps those if they are not enough.
func (l *layer) readHead(b []byte, from side) {
	c := &l.cutters[from]
	kept := len(c.head)
	head := b[:min(len(b), maxHead-kept)]
	if kept > 0 {
		c.head = append(c.head, head...)
		head = c.head
	}
	c.pieces++

	switch u := l.read(head, from); {
	case u.kind != incomplete:
		c.begin(u, kept)
	case len(head) == maxHead, c.pieces == maxPieces:
		c.unit.kind = unreadable
	case kept == 0:
		c.head = append(c.head, head...)
	}
}

func (l *layer) read(head []byte, from side) unit {
	needsMore := false
	if l.dialect == nil && from == client {
		l.dialect, needsMore = detect(head, l.isInner)
	}
	switch {
	case l.dialect != nil:
		return l.dialect.read(head, from)
	case needsMore:
		return unit{}
	}
	return unit{kind: unreadable}
}

// begin starts a unit of which so many bytes have already been consumed.
func (c *cutter) begin(u unit, consumed int) {
	c.unit = u
	c.unit.size -= int64(consumed)
	c.pieces = 0
	c.head = c.head[:0]
	if cap(c.head) > maxIdleHead {
		c.head = nil
	}
}
