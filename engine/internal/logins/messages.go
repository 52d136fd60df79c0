package logins

import (
	"bytes"
	"encoding/binary"
	"slices"
	"time"

	"sheaf/engine/aggregate/codec"
	"sheaf/parsers"
	"sheaf/parsers/mqtt"
	"sheaf/tunnel"
)

// This file reads the few fields of MQTT messages that spans do not describe. Sections are those of MQTT 5.0.

const (
	// maxID is how many bytes of a client identifier are kept. AWS IoT Core allows no more.
	maxID = 128
	// maxConnect is how far into a CONNECT's body the identifier is looked for. It follows the properties.
	maxConnect = 384
	// maxAwaited limits the requests of a connection that await their acknowledgements. Later ones are not followed.
	maxAwaited = 64
	// maxFilters is how many bytes of a SUBSCRIBE tell it from others.
	maxFilters = 256

	level5 = 5
	// firstFailure is the lowest reason code that reports a failure (section 2.4).
	firstFailure = 0x80
)

// A request is a PUBLISH or a SUBSCRIBE that awaits its acknowledgement.
type request struct {
	at uint32 // at is in seconds.
	id uint16
	// subject is a hash of the topic or the filters. Its lowest bit is set for a SUBSCRIBE.
	subject uint16
}

func (r request) isPublish() bool { return r.subject&1 == 0 }

func seconds(d time.Duration) uint32 { return uint32(max(d, 0) / time.Second) }

// publishes counts the awaited messages that were sent before the given second.
func (c *conn) publishes(before uint32) (n int) {
	for _, r := range c.awaited {
		if r.isPublish() && r.at < before {
			n++
		}
	}
	return n
}

// overdue counts the messages whose acknowledgements are overdue, and returns when the first was sent.
func (t *Table) overdue(now time.Duration, c *conn) (n int, oldest time.Duration) {
	first := slices.IndexFunc(c.awaited, request.isPublish)
	if c.stage != stageAccepted || first < 0 {
		return 0, 0
	}
	return c.publishes(seconds(now - t.ackTimeout())), time.Duration(c.awaited[first].at) * time.Second
}

// A piece is the part of an MQTT message that one span covers.
type piece struct {
	*parsers.Span
	bytes    []byte // bytes is borrowed from the packet. It may begin with a WebSocket header or with markers of decrypted TLS.
	isMasked bool
}

// mask returns the hole that describes the WebSocket mask, or nil.
func (m *piece) mask() *parsers.Hole {
	if m.NumHoles == 0 || m.Holes[0].Kind != parsers.HoleMask {
		return nil
	}
	return &m.Holes[0]
}

// start returns where a client's message begins or continues, after any WebSocket header.
func (m *piece) start() int {
	if h := m.mask(); h != nil {
		return h.Off + h.Len
	}
	return 0
}

// read fills as much of dst as there are bytes from an offset on, without their mask, and returns that part.
func (m *piece) read(dst []byte, from int) []byte {
	dst = dst[:copy(dst, m.bytes[min(from, len(m.bytes)):])]
	if h := m.mask(); h != nil && m.isMasked {
		parsers.MaskInPlace(dst, h.Key, uint8(int(h.Phase)+from-m.start())&3)
	}
	return dst
}

// packetID returns the packet identifier, or 0 if the piece does not have all of one.
func (m *piece) packetID() uint16 {
	for _, h := range m.Holes[:m.NumHoles] {
		if h.Kind == parsers.HoleBig {
			var id [2]byte
			m.read(id[:], h.Off)
			return binary.BigEndian.Uint16(id[:])
		}
	}
	return 0
}

func (m *piece) body() []byte { return m.bytes[min(m.Body, len(m.bytes)):] }

// shiftHeader returns header with the piece's bytes before the body shifted into it.
func (m *piece) shiftHeader(header uint64) uint64 {
	var buf [8]byte
	from := max(m.start(), m.Body-len(buf))
	for _, b := range m.read(buf[:max(m.Body-from, 0)], from) {
		header = header<<8 | uint64(b)
	}
	return header
}

// pieces yields the spans of a packet with their bytes.
func (p *Packet) pieces(yield func(piece) bool) {
	rest := p.Payload
	for i := range p.Spans {
		s := &p.Spans[i]
		// Among decrypted messages, an opaque span ends a record, unless the codec has put the surplus spans into it.
		isMarker := p.Decrypted && s.Protocol == parsers.Opaque && i < codec.MaxSpans-1
		if !isMarker && !yield(piece{Span: s, bytes: rest[:s.Len], isMasked: p.Direction == tunnel.Received}) {
			return
		}
		rest = rest[s.Len:]
	}
}

// readClient follows the client's messages. A retransmitted request may have had its answer already.
func (t *Table) readClient(now time.Duration, c *conn, p *Packet, isNew bool) {
	c.spokeAt = now
	t.confirmDrop(now, c)
	for m := range p.pieces {
		name := t.nameOf(m.Span)
		if isNew || name == mqtt.DISCONNECT {
			c.mayHaveLeft = name == mqtt.DISCONNECT || name == 0
		}
		if !isNew || name == 0 {
			continue
		}
		c.fromClient.hasMessages = true
		switch name {
		case mqtt.CONNECT:
			t.readConnect(now, c, &m)
		case mqtt.PUBLISH:
			c.await(request{at: seconds(now), id: m.packetID(), subject: uint16(m.Key) &^ 1})
		case mqtt.SUBSCRIBE:
			c.readSubscribe(now, &m)
		}
	}
	t.checkEarlier(now, c)
}

// await adds a request, unless it has no identifier or cannot be followed.
func (c *conn) await(r request) {
	if r.id != 0 && !c.missesAnswers && len(c.awaited) < maxAwaited && c.indexOf(r.id) < 0 {
		c.awaited = append(c.awaited, r)
	}
}

// readSubscribe follows a SUBSCRIBE (section 3.8). Its subject does not depend on how it is cut into pieces.
func (c *conn) readSubscribe(now time.Duration, m *piece) {
	if id := m.packetID(); id != 0 || m.At == 0 {
		c.subscribing = id
		c.await(request{at: seconds(now), id: id, subject: 1})
	}
	i := c.indexOf(c.subscribing)
	if i < 0 || c.awaited[i].isPublish() {
		return
	}
	var filters [maxFilters]byte
	for _, b := range m.read(filters[:], m.Body) {
		c.awaited[i].subject = 31*c.awaited[i].subject + 2*uint16(b)
	}
}

func (c *conn) indexOf(id uint16) int {
	return slices.IndexFunc(c.awaited, func(r request) bool { return r.id == id })
}

// checkEarlier accepts a connection whose login was missed. One direction alone may be the remains of a closed one.
func (t *Table) checkEarlier(now time.Duration, c *conn) {
	if c.stage == stageEarlier && c.fromClient.hasMessages && c.fromServer.hasMessages {
		t.settle(now, c, Accepted, 0)
	}
}

// readConnect follows a CONNECT as far as the client identifier (section 3.1).
func (t *Table) readConnect(now time.Duration, c *conn, m *piece) {
	if c.level == 0 && !c.readsID && c.stage <= stageSettled {
		c.readsID = true
		if c.closedBy == nobody {
			c.stage, c.askedAt, c.isOverdue = stageAsked, now, false
		}
	}
	if !c.readsID {
		return
	}
	c.fromClient.header = m.shiftHeader(c.fromClient.header)
	if len(m.body()) == 0 {
		return
	}
	// Without the right level, another field could pass for the identifier.
	const mqtt311, mqtt31 = 'M'<<24 | 'Q'<<16 | 'T'<<8 | 'T', 'I'<<24 | 's'<<16 | 'd'<<8 | 'p'
	protocol := c.fromClient.header >> 32
	var buf [maxConnect]byte
	had := copy(buf[:], c.connect)
	body := buf[:had+len(m.read(buf[had:], m.Body))]
	c.level = uint8(c.fromClient.header>>24) & 0x7f // A bridge may set the top bit.
	id, isComplete := clientID(body, c.level)
	switch {
	case protocol != mqtt311 && protocol != mqtt31:
		c.level = 0
	case isComplete:
		t.identify(now, c, string(id))
	case len(body) < maxConnect:
		c.connect = append(c.connect, body[had:]...)
		return
	}
	c.readsID, c.connect = false, nil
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
	length, n := binary.Uvarint(b)
	if n <= 0 || length > uint64(len(b)-n) {
		return nil
	}
	return b[n+int(length):]
}

// readServer follows the server's messages. A retransmission may fill a gap, so its answers count too.
func (t *Table) readServer(now time.Duration, c *conn, p *Packet, isNew, followsGap bool) {
	c.isEstablished = true
	if followsGap {
		c.missAnswers()
	}
	for m := range p.pieces {
		name := t.nameOf(m.Span)
		switch name {
		case 0:
			t.readUnknown(now, c, &m, isNew)
			continue
		case mqtt.CONNACK:
			t.readConnack(now, c, &m, m.Protocol == t.mqtt && !p.Decrypted)
		case mqtt.PUBACK, mqtt.PUBREC, mqtt.SUBACK:
			t.readAck(now, c, &m, isNew)
		case mqtt.PINGRESP:
			c.missesAnswers = false
		case mqtt.DISCONNECT:
			if body := m.body(); len(body) > 0 && isNew {
				t.serverLeaves(now, c, body[0])
			}
		}
		c.fromServer.hasMessages = true
	}
	t.checkEarlier(now, c)
}

// missAnswers gives up the requests whose acknowledgements may have passed unseen.
func (c *conn) missAnswers() { c.awaited, c.missesAnswers = c.awaited[:0], true }

// readUnknown follows bytes of the server that are not MQTT. If they are encrypted, they may have been its answer.
func (t *Table) readUnknown(now time.Duration, c *conn, m *piece, isNew bool) {
	isHidden := m.Encrypted || m.Protocol == t.webSocket && m.Class == parsers.ClassData
	if !isNew || !isHidden && m.Protocol != parsers.Opaque {
		return
	}
	c.missAnswers()
	if isHidden && c.stage == stageAsked {
		t.settle(now, c, Unseen, 0)
	}
}

// readConnack follows a CONNACK (section 3.2). Its pieces can be joined only if isBare says that nothing lies between them.
func (t *Table) readConnack(now time.Duration, c *conn, m *piece, isBare bool) {
	if c.stage == stageAccepted || c.transport == TLS && isBare {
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
		t.settle(now, c, Unseen, 0)
		c.stage = stageEarlier
		c.fromClient.hasMessages = false // Only a client that was let in goes on.
	case code != 0:
		t.settle(now, c, Refused, code)
	default:
		c.missesAnswers = false
		t.settle(now, c, Accepted, 0)
	}
}

// readAck follows a PUBACK, a PUBREC or a SUBACK (sections 3.4, 3.5 and 3.9).
func (t *Table) readAck(now time.Duration, c *conn, m *piece, isNew bool) {
	id := m.packetID()
	if id == 0 {
		if m.Front.Identifies(m.At) { // The identifier is split.
			c.missAnswers()
		}
		return
	}
	c.missesAnswers = false
	var r request
	switch i := c.indexOf(id); {
	case i >= 0:
		r = c.awaited[i]
		c.awaited = slices.Delete(c.awaited, i, i+1)
	case !isNew:
		return
	case mqtt.Name(m.Name) == mqtt.SUBACK:
		r.subject = 1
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
