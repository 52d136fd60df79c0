package oneway

import (
	"strings"
	"time"
)

// callTime is how long a host's messages may be the answer to a call without a correlation ID.
const callTime = 5 * time.Minute

// A side is the sender of a direction.
type side uint8

const (
	client side = iota
	server
	sides
)

// A Conn follows a connection for one of its hosts. The zero value is ready for use.
type Conn struct {
	// layers is nil before the first bytes, and once the connection cannot be followed.
	layers  *layers
	isBegun bool
	host    side
	// answersUntil is the time until which the host may be answering a call.
	answersUntil time.Duration
}

// IsFollowed reports whether the connection has a known protocol, and could be read so far.
func (c *Conn) IsFollowed() bool { return c.layers != nil }

// Sent takes the host's next bytes, which are borrowed for the call. It reports whether they hold nothing but one-way
// messages. The start of a unit counts as one-way until its head is complete, because the frame with the rest then
// asks for an acknowledgement of both.
func (c *Conn) Sent(now time.Duration, b []byte) (isOneWay bool) {
	c.begin(b, client)
	found := c.follow(b, c.host)
	return c.IsFollowed() && len(b) > 0 && !found.hasOther && now >= c.answersUntil
}

// Received takes the other host's next bytes, which are borrowed for the call.
func (c *Conn) Received(now time.Duration, b []byte) {
	c.begin(b, server)
	if c.follow(b, sides-1-c.host).hasCall {
		c.answersUntil = now + callTime
	}
}

// begin does nothing unless b has the connection's first bytes. In all protocols here, those are the client's.
func (c *Conn) begin(b []byte, host side) {
	if c.isBegun || len(b) == 0 {
		return
	}
	c.isBegun = true
	c.host = host
	for _, p := range protocols {
		if p.onTCP && p.start[0] == b[0] {
			c.layers = new(layers)
			c.layers.inner.isInner = true
			return
		}
	}
}

func (c *Conn) follow(b []byte, from side) (found findings) {
	if c.layers != nil && !c.layers.follow(b, from, &found) {
		c.layers = nil // Each direction says what answers the other, so neither is known any more.
	}
	return found
}

// findings sum up the units in one write.
type findings struct {
	hasMessage bool // hasMessage is set by bytes of a one-way message.
	hasOther   bool // hasOther is set by bytes of any other unit.
	hasCall    bool
}

func (f *findings) add(u *unit) {
	switch u.kind {
	case message:
		f.hasMessage = true
	case other:
		f.hasOther = true
	case trailer:
		f.hasOther = f.hasOther || !f.hasMessage
	}
	f.hasCall = f.hasCall || u.isCall
}

// A dialect reads the units of one protocol on one connection.
type dialect interface {
	// read describes the unit that head begins. The bytes are borrowed for the call, and may go on beyond the unit.
	// If the unit is incomplete, read changes no state, and is called again with more bytes.
	read(head []byte, from side) unit
	// save returns the dialect's name and what it has learnt, and restore takes the latter.
	save() (name string, m memory)
	restore(m memory)
}

// protocols lists how clients begin.
var protocols = []struct {
	start              string
	onTCP, inWebSocket bool
	newDialect         func() dialect
}{
	{"GET ", true, false, func() dialect { return new(webSocket) }},
	{"AMQP\x00\x00\x09\x01", true, true, func() dialect { return new(amqp) }},
	{"AMQP\x00\x01\x00\x00", true, true, func() dialect { return new(amqp10) }},
	{"AMQP\x03\x01\x00\x00", true, true, func() dialect { return new(amqp10) }}, // SASL comes first.
	{"CONNECT", true, true, func() dialect { return new(stomp) }},
	{"STOMP", true, true, func() dialect { return new(stomp) }},
	{"\x10", false, true, func() dialect { return new(mqtt) }}, // On TCP, package hold reads the QoS.
}

// detect returns the dialect with which a client begins. Without one, it reports whether further bytes could decide.
func detect(head []byte, isInner bool) (d dialect, needsMore bool) {
	for _, p := range protocols {
		isAllowed := (isInner && p.inWebSocket) || (!isInner && p.onTCP)
		n := min(len(head), len(p.start))
		if !isAllowed || !strings.HasPrefix(p.start, string(head[:n])) {
			continue
		}
		if n == len(p.start) {
			return p.newDialect(), false
		}
		needsMore = true
	}
	return nil, needsMore
}
