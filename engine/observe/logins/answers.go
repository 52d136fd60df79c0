package logins

import (
	"math"
	"slices"
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers"
	"sheaf/parsers/mqtt"
)

// This file follows what a broker sends. Sections are those of MQTT 5.0.

// readServer follows the server's messages. A retransmission may fill a gap, so its answers count too.
func (t *Table) readServer(now time.Duration, c *conn, p *Packet, isNew, followsGap bool) {
	c.establish()
	if followsGap {
		c.missAnswers()
	}
	for m := range p.pieces {
		if isNew && c.login == loginHidden {
			t.noteWord(c, &m)
		}
		switch role := t.protocols.roleOf(m.Span); {
		case role == roleEnd && isNew && m.At == 0:
			t.readEnd(now, c, &m)
		case role == roleSession:
			c.fromServer.hasMessages = true
		case t.protocols.nameOf(m.Span) != 0:
			c.server = serverRecognised
			t.readAnswer(now, c, p, &m, isNew)
		case m.Protocol == parsers.Opaque && c.level != 0 && c.server != serverRecognised && areWholeMessages(m.body()):
			t.readUnrecognised(now, c, p, m.body(), isNew)
		case isNew && !m.isMarker:
			t.readUnknown(now, c, &m, c.transport == TLS && !p.Decrypted)
		}
	}
	t.checkUnobserved(now, c)
}

// readAnswer follows a piece of one of the server's messages.
func (t *Table) readAnswer(now time.Duration, c *conn, p *Packet, m *piece, isNew bool) {
	name := mqtt.Name(m.Name)
	switch name {
	case mqtt.CONNACK:
		t.readConnack(now, c, m, m.Protocol == t.protocols.mqtt && !p.Decrypted)
	case mqtt.PUBACK, mqtt.PUBREC, mqtt.SUBACK:
		t.readAck(now, c, m, isNew)
	case mqtt.PUBLISH:
		if m.At >= longMessage {
			c.excuse(now)
		}
	case mqtt.PINGRESP:
		c.acks = acksFollowed
	case mqtt.DISCONNECT:
		if body := m.body(); len(body) > 0 && isNew {
			t.serverLeaves(now, c, reply.MQTTReason(body[0]))
		}
	}
	c.fromServer.hasMessages = c.fromServer.hasMessages || !belongsToLogin(name)
}

// messageLen returns the length of the message that b begins with, or 0 if b does not have all of it (section 2.1.4).
func messageLen(b []byte) int {
	if len(b) < 2 {
		return 0
	}
	length, n, err := mqttpacket.ParseVarint(b[1:])
	if err != nil || length > len(b)-1-n {
		return 0
	}
	return 1 + n + length
}

func areWholeMessages(b []byte) bool {
	for n := messageLen(b); n > 0; n = messageLen(b) {
		b = b[n:]
		if len(b) == 0 {
			return true
		}
	}
	return false
}

// A rescanner parses single messages.
type rescanner struct {
	fresh, scanner mqtt.Scanner
	spans          []parsers.Span
}

// readUnrecognised follows whole messages that the codec has not taken for MQTT. It parses each direction by
// itself, and a broker's short answers convince it only on a port for MQTT.
func (t *Table) readUnrecognised(now time.Duration, c *conn, p *Packet, b []byte, isNew bool) {
	if t.rescanner == nil {
		t.rescanner = &rescanner{fresh: *mqtt.NewScanner(t.protocols.mqtt)}
	}
	for r := t.rescanner; len(b) > 0; {
		n := messageLen(b)
		r.scanner = r.fresh
		r.spans = r.scanner.Scan(r.spans[:0], b[:n])
		if m := (piece{Span: &r.spans[0], bytes: b[:n]}); len(r.spans) == 1 && t.protocols.nameOf(m.Span) != 0 {
			t.readAnswer(now, c, p, &m, isNew)
		} else if !p.Decrypted {
			c.missAnswers()
		}
		clear(r.spans) // They borrow from the packet.
		b = b[n:]
	}
}

// missAnswers gives up the requests whose acknowledgements may have passed unseen.
func (c *conn) missAnswers() {
	c.awaited = c.awaited[:0]
	c.surplus = 0
	c.acks = acksMissed
}

// readUnknown follows bytes of the server that are not MQTT. If they are encrypted, they may have been its answer.
func (t *Table) readUnknown(now time.Duration, c *conn, m *piece, isEncrypted bool) {
	isHidden := isEncrypted || m.Encrypted || (m.Protocol == t.protocols.mqttWebSocket && m.Class == parsers.ClassData)
	if !isHidden && m.Protocol != parsers.Opaque {
		return
	}
	c.missAnswers()
	if isHidden && c.login == loginAsked {
		t.stopReading(c)
		t.settle(now, c, Unseen)
	}
}

// readConnack follows a CONNACK (section 3.2). Its pieces can be joined only if isBare says
// that nothing lies between them.
func (t *Table) readConnack(now time.Duration, c *conn, m *piece, isBare bool) {
	if c.login == loginAccepted || (c.transport == TLS && isBare) {
		return
	}
	const shortHeader = uint16(mqtt.CONNACK)<<12 | 2 // Before version 5, nothing follows the code.
	f := &c.fromServer
	f.header = m.shiftHeader(f.header)
	hasProperties := len(m.body()) > 0
	isComplete := hasProperties || uint16(f.header>>16) == shortHeader
	switch code := uint8(f.header); {
	case !isBare && m.At > 0:
	case !isComplete && isBare:
	case !isComplete:
		t.settle(now, c, Unseen)
	case code != 0:
		t.refuse(now, c, reply.MQTTReason(code))
	default:
		c.acks = acksFollowed
		t.settle(now, c, Accepted)
	}
}

// readAck follows a PUBACK, a PUBREC or a SUBACK (sections 3.4, 3.5 and 3.9).
func (t *Table) readAck(now time.Duration, c *conn, m *piece, isNew bool) {
	id := m.packetID()
	if id == 0 && !m.Front.Identifies(m.At) {
		return
	}
	if id == 0 && isNew { // The identifier is split, so only the number of the awaited messages is still known.
		c.surplus = c.publishes(math.MaxUint32)
		c.surplusAt = seconds(now)
		c.awaited = c.awaited[:0]
	}
	c.acks = acksFollowed
	var r request
	switch i := c.indexOf(id); {
	case i >= 0:
		r = c.awaited[i]
		c.awaited = slices.Delete(c.awaited, i, i+1)
	case !isNew:
		return
	case mqtt.Name(m.Name) == mqtt.SUBACK:
		r.subject = 1
	case c.surplus > 0:
		c.surplus--
		c.surplusAt = seconds(now)
	}
	codes := m.body()
	switch {
	case r.isPublish():
		codes = codes[:min(len(codes), 1)]
	case c.level == level5:
		codes = skipProperties(codes)
	case c.level == 0: // The last byte is a code at every level.
		codes = codes[max(len(codes)-1, 0):]
	}
	var failure uint8
	if k := slices.IndexFunc(codes, func(code uint8) bool { return code >= firstFailure }); k >= 0 {
		failure = codes[k]
	}
	if c.client != nil {
		c.client.acknowledge(now, c, r, failure)
	}
}
