package logins

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers"
	"sheaf/parsers/mqtt"
)

// This file follows what a client sends. Sections are those of MQTT 5.0.

// readClient follows the client's messages. A retransmitted request may have had its answer already.
func (t *Table) readClient(now time.Duration, c *conn, p *Packet, isNew bool) {
	c.spokeAt = now
	t.confirmDrop(now, c)
	for m := range p.pieces {
		name := t.protocols.nameOf(m.Span)
		role := t.protocols.roleOf(m.Span)
		// In STOMP, a line end after the last frame looks like a heartbeat.
		if (isNew && !m.isMarker && m.Class != parsers.ClassHeartbeat) || name == mqtt.DISCONNECT {
			isReadable := name != 0 || role != roleUnknown
			c.noteLastMessage(!isReadable || name == mqtt.DISCONNECT || role == roleEnd)
		}
		if !isNew {
			continue
		}
		c.fromClient.hasMessages = c.fromClient.hasMessages || role == roleSession || (name != 0 && !belongsToLogin(name))
		switch name {
		case mqtt.CONNECT:
			t.readConnect(now, c, &m)
		case mqtt.PUBLISH, mqtt.SUBSCRIBE:
			c.readRequest(now, &m)
		}
	}
	t.checkUnobserved(now, c)
}

// noteLastMessage records whether the client may be leaving.
func (c *conn) noteLastMessage(mayBeGoodbye bool) {
	switch {
	case !c.closing.isOpen():
	case mayBeGoodbye:
		c.closing = clientLeaving
	default:
		c.closing = stillOpen
	}
}

// belongsToLogin reports whether a message can also be part of a login that fails.
func belongsToLogin(name mqtt.Name) bool {
	return name == mqtt.CONNECT || name == mqtt.CONNACK || name == mqtt.AUTH || name == mqtt.DISCONNECT
}

// readRequest follows a PUBLISH or a SUBSCRIBE (sections 3.3 and 3.8). Its answer is due from its last piece on.
func (c *conn) readRequest(now time.Duration, m *piece) {
	isPublish := mqtt.Name(m.Name) == mqtt.PUBLISH
	if id := m.packetID(); id != 0 || m.At == 0 {
		c.current = id
		r := request{at: seconds(now), id: id, subject: 1}
		if isPublish {
			r.subject = uint16(m.Key) &^ 1
		}
		c.await(r)
	}
	i := c.indexOf(c.current)
	if i < 0 && isPublish && c.current != 0 && m.At > 0 {
		c.surplusAt = seconds(now)
	}
	if i < 0 || c.awaited[i].isPublish() != isPublish {
		return
	}
	r := &c.awaited[i]
	if m.At > 0 {
		r.at = seconds(now)
	}
	if !isPublish {
		var filters [maxFilters]byte
		for _, b := range m.read(filters[:], m.Body) {
			r.subject = 31*r.subject + 2*uint16(b)
		}
	}
}

// await adds a request, unless it has no identifier or cannot be followed.
func (c *conn) await(r request) {
	switch {
	case r.id == 0, c.acks == acksMissed, c.indexOf(r.id) >= 0:
	case len(c.awaited) < maxAwaited:
		c.awaited = append(c.awaited, r)
	case r.isPublish():
		c.surplus++
		c.surplusAt = r.at
	}
}

// excuse restarts the wait for all acknowledgements.
func (c *conn) excuse(now time.Duration) {
	c.surplusAt = seconds(now)
	for i := range c.awaited {
		c.awaited[i].at = seconds(now)
	}
}

func (c *conn) indexOf(id uint16) int {
	return slices.IndexFunc(c.awaited, func(r request) bool { return r.id == id })
}

// checkUnobserved accepts a connection whose login was not seen, once both hosts have sent messages. Messages in only
// one direction prove nothing, because they may be retransmissions on a connection that the other host has closed.
func (t *Table) checkUnobserved(now time.Duration, c *conn) {
	if c.login.isUnobserved() && c.fromClient.hasMessages && c.fromServer.hasMessages {
		t.settle(now, c, Accepted)
	}
}

// readConnect follows a CONNECT as far as the client identifier (section 3.1).
func (t *Table) readConnect(now time.Duration, c *conn, m *piece) {
	isLoggedIn := c.login == loginAccepted || c.login == loginMissed
	if c.connect == connectAwaited && !isLoggedIn {
		c.connect = connectReading
		if c.closing.isOpen() {
			c.login = loginAsked
			c.wait = waitInTime
			c.askedAt = now
		}
	}
	if c.connect != connectReading {
		return
	}
	c.fromClient.header = m.shiftHeader(c.fromClient.header)
	if len(m.body()) == 0 {
		return
	}
	// Without the right level, another field could pass for the identifier.
	const (
		mqtt311 = 'M'<<24 | 'Q'<<16 | 'T'<<8 | 'T'
		mqtt31  = 'I'<<24 | 's'<<16 | 'd'<<8 | 'p'
	)
	protocol := c.fromClient.header >> 32
	var buf [maxConnect]byte
	had := copy(buf[:], c.connectBody)
	body := buf[:had+len(m.read(buf[had:], m.Body))]
	c.level = uint8(c.fromClient.header>>24) & 0x7f // A bridge may set the top bit.
	id, isComplete := clientID(body, c.level)
	switch {
	case protocol != mqtt311 && protocol != mqtt31:
		c.level = 0
	case isComplete:
		t.identify(now, c, string(id))
	case len(body) < maxConnect:
		c.connectBody = append(c.connectBody, body[had:]...)
		return
	}
	c.connect = connectRead
	c.connectBody = nil
	if c.level == 0 { // These bytes were no valid CONNECT.
		c.connect = connectAwaited
	}
}

// clientID returns the start of the identifier in a CONNECT's body. It reports false if more bytes are needed.
func clientID(body []byte, level uint8) (id []byte, isComplete bool) {
	if level == level5 {
		body = skipProperties(body)
	}
	if len(body) < 2 {
		return nil, false
	}
	end := 2 + min(int(binary.BigEndian.Uint16(body)), maxID)
	if len(body) < end {
		return nil, false
	}
	id, _, _ = bytes.Cut(body[2:end], []byte{0}) // If the length is wrong, that byte begins the next field.
	return id, true
}

// skipProperties returns what follows a list of properties (section 2.2.2), or nil if b ends before that.
func skipProperties(b []byte) []byte {
	length, n, err := mqttpacket.ParseVarint(b)
	if err != nil || length > len(b)-n {
		return nil
	}
	return b[n+length:]
}
