package splitmodel

import (
	"encoding/binary"

	"sheaf/internal/core/split/keepalive"
	"sheaf/parsers/mqtt"
)

// These are the sizes of MQTT's control packets. An acknowledgement of MQTT 5 can have a reason and empty properties.
const pingSize, ackSize, maxAckSize = 2, 4, 6

const (
	// These are what TLS 1.2 adds to a record with ChaCha20-Poly1305, and with AES-GCM.
	overheadChaCha, overheadGCM = 16, 8 + 16
	// minTicket is smaller than the NewSessionTicket messages of TLS 1.3, and larger than a usual CONNACK.
	minTicket = 50
	// maxTickets is the most that common servers send after a handshake.
	maxTickets = 4
)

// A phase says how far a connection has got after its TLS handshake.
type phase int

const (
	awaitingConnect phase = iota
	awaitingConnack
	loggedIn
)

// A standIn replaces the records of one TLS connection by MQTT packets of the same sizes. The size of a record
// says whether it is a ping, an acknowledgement or a message.
type standIn struct {
	guesser *guesser
	// handshake is nil if the connection began before the capture.
	handshake *handshake
	// exchange is set from the end of the handshake until the caller takes it.
	exchange *exchange
	phase    phase
	tickets  int
	// overhead is what encryption adds to a record. Without a handshake, it follows from the shortest record.
	overhead, shortest int
	ways               [2]standInWay
	records            []record
}

type standInWay struct {
	reader recordReader
	// published and acknowledged are the last packet identifiers of this end's messages, and of the replies to them.
	published, acknowledged uint16
	hasReplies              bool
	last                    mqtt.Name // last is the type of this end's latest packet, or 0 if the other end has sent one since.
}

func newStandIn(g *guesser, hasHandshake bool) *standIn {
	if hasHandshake {
		return &standIn{guesser: g, handshake: new(handshake)}
	}
	return &standIn{guesser: g, phase: loggedIn, overhead: overhead13, shortest: maxRecord}
}

// appendPackets appends the MQTT packets for a gap of the given length, and for the payload after it. The payload
// is borrowed for the call.
func (s *standIn) appendPackets(dst []byte, from End, gap int, payload []byte) []byte {
	reader := &s.ways[from].reader
	s.records = reader.read(reader.skip(s.records[:0], gap), payload)
	for _, r := range s.records {
		if s.followHandshake(from, r) || r.kind != typeData {
			continue
		}
		start := len(dst)
		dst = s.appendPacket(dst, from, r.length-s.overhead)
		if len(dst) > start {
			s.ways[from].last, s.ways[1-from].last = mqtt.Name(dst[start]>>4), 0
		}
	}
	return dst
}

// followHandshake learns the overhead of the records, and reports whether r belongs to the handshake.
func (s *standIn) followHandshake(from End, r record) bool {
	h := s.handshake
	if h == nil {
		s.inferOverhead(r)
		return false
	}
	belongs := h.add(from, r)
	if h.hasEnded() && s.overhead == 0 {
		s.overhead, s.exchange = h.overhead, s.guesser.exchange(h.isFull)
	}
	return belongs
}

// inferOverhead assumes that the shortest record so far is a ping or an acknowledgement, if its length permits.
func (s *standIn) inferOverhead(r record) {
	if r.kind != typeData || r.length >= s.shortest || r.length < overheadChaCha+pingSize {
		return
	}
	s.shortest = r.length
	for _, overhead := range [...]int{overheadChaCha, overhead13, overheadGCM} {
		if size := r.length - overhead; size == pingSize || size >= ackSize && size <= maxAckSize {
			s.overhead = overhead
		}
	}
}

// appendPacket appends the packet for a record with the given size of plaintext.
func (s *standIn) appendPacket(dst []byte, from End, size int) []byte {
	// The padding of a CBC cipher makes all control packets one block shorter than the Finished message.
	isPaddedAck := size == 0 && s.ways[1-from].last == mqtt.PUBLISH
	switch {
	case s.phase == awaitingConnect && from == Site:
		s.phase = awaitingConnack
		// The session is clean, the keepalive is 60 s, the client identifier is empty, and the body is the user name.
		const head = "\x00\x04MQTT\x04\x82\x00\x3c\x00\x00"
		body := max(size-2-len(head)-2, 0)
		dst = append(appendFixedHeader(dst, byte(mqtt.CONNECT)<<4, len(head)+2+body), head...)
		return s.guesser.appendBody(binary.BigEndian.AppendUint16(dst, uint16(body)), body)
	case s.phase == awaitingConnect: // The server's records are session tickets.
		return dst
	case s.phase == awaitingConnack && from == Hub:
		if s.overhead == overhead13 && size >= minTicket && s.tickets < maxTickets {
			s.tickets++
			return dst
		}
		s.phase = loggedIn
		return append(dst, byte(mqtt.CONNACK)<<4, 2, 0, 0)
	case size > maxAckSize:
		return s.appendPublish(dst, &s.ways[from], size)
	case size > pingSize || isPaddedAck:
		return s.ways[1-from].appendPuback(dst)
	case from == Site:
		return append(dst, pingRequest...)
	}
	return append(dst, byte(mqtt.PINGRESP)<<4, 0)
}

// appendPublish appends a message. Its QoS is 1, unless the earlier messages have had no replies.
func (s *standIn) appendPublish(dst []byte, way *standInWay, size int) []byte {
	const qos1 = 1 << 1
	first, head := byte(mqtt.PUBLISH)<<4, []byte("\x00\x01t")
	unanswered := way.published - way.acknowledged
	if unanswered == 0 || way.hasReplies && unanswered < keepalive.AssumedLimit-1 {
		way.published++
		first, head = first|qos1, binary.BigEndian.AppendUint16(head, way.published)
	}
	body := size - 2 - len(head)
	return s.guesser.appendBody(append(appendFixedHeader(dst, first, len(head)+body), head...), body)
}

// appendPuback appends the reply to the oldest message of this direction that has had none.
func (w *standInWay) appendPuback(dst []byte) []byte {
	w.hasReplies = true
	if w.acknowledged != w.published {
		w.acknowledged++
	}
	return binary.BigEndian.AppendUint16(append(dst, byte(mqtt.PUBACK)<<4, 2), w.acknowledged)
}

// appendFarewell appends what precedes an end's FIN. A client's DISCONNECT has the size of a ping, so it has been
// left out until now.
func (s *standIn) appendFarewell(dst []byte, from End) []byte {
	if s.ways[from].last != mqtt.PINGREQ {
		return dst
	}
	return append(dst, byte(mqtt.DISCONNECT)<<4, 0)
}

func appendFixedHeader(dst []byte, first byte, length int) []byte {
	return binary.AppendUvarint(append(dst, first), uint64(length))
}
