package splitmodel

import (
	"encoding/binary"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/parsers/mqtt"
	"sheaf/tools/replay/tlsshape"
)

// A standIn replaces the records of one TLS connection by MQTT packets of the same sizes. The size of a record
// says whether it is a ping, an acknowledgement or a message.
type standIn struct {
	guesser *guesser
	tls     *tlsshape.Conn
	// exchange is set from the end of the handshake until the caller takes it.
	exchange *exchange
	ways     [2]standInWay
	// hidden is nil if the records are known to have MQTT.
	hidden *dialogue
}

type standInWay struct {
	// published and acknowledged are the last packet identifiers of this end's messages, and of the replies to them.
	published, acknowledged uint16
	hasReplies              bool
	// last is the type of this end's latest packet, or 0 if the other end has sent one since.
	last mqtt.Name
}

func newStandIn(g *guesser, hasHandshake bool) *standIn {
	return &standIn{guesser: g, tls: tlsshape.NewConn(hasHandshake)}
}

// appendPackets appends the MQTT packets for a gap of the given length, and for the payload after it. The payload
// is borrowed for the call.
func (s *standIn) appendPackets(dst []byte, at time.Duration, from End, gap int, payload []byte) []byte {
	hadEnded, _ := s.tls.Handshake()
	for _, w := range s.tls.Add(tlsshape.End(from), gap, payload) {
		start := len(dst)
		if s.hidden != nil {
			dst = s.appendHidden(dst, at, from, w)
		} else {
			dst = s.appendPacket(dst, from, w)
		}
		if len(dst) > start && !s.isOpaque() {
			s.ways[from].last = mqtt.Name(dst[start] >> 4)
			s.ways[1-from].last = 0
		}
	}
	if hasEnded, isFull := s.tls.Handshake(); hasEnded && !hadEnded {
		s.exchange = s.guesser.exchange(isFull)
	}
	return dst
}

// appendPacket appends the packet for a write.
func (s *standIn) appendPacket(dst []byte, from End, w tlsshape.Write) []byte {
	size := w.Size
	// The padding of a CBC cipher makes all control packets one block shorter than the Finished message.
	isPaddedAck := size == 0 && s.ways[1-from].last == mqtt.PUBLISH
	switch {
	case w.MayBeTicket:
		return dst
	case w.IsLogin && from == Site:
		// The session is clean, the keepalive is 60 s, the client identifier is empty, and the body is the user name.
		const head = "\x00\x04MQTT\x04\x82\x00\x3c\x00\x00"
		body := max(size-2-len(head)-2, 0)
		dst = append(appendFixedHeader(dst, byte(mqtt.CONNECT)<<4, len(head)+2+body), head...)
		return s.guesser.appendBody(binary.BigEndian.AppendUint16(dst, uint16(body)), body)
	case w.IsLogin:
		return append(dst, byte(mqtt.CONNACK)<<4, 2, 0, 0)
	case size > tlsshape.MaxAckSize:
		return s.appendPublish(dst, &s.ways[from], size)
	case size > tlsshape.PingSize || isPaddedAck:
		return s.ways[1-from].appendPuback(dst)
	}
	return appendPing(dst, from)
}

// appendPing appends a client's ping, or a broker's answer.
func appendPing(dst []byte, from End) []byte {
	if from == Site {
		return append(dst, pingRequest...)
	}
	return append(dst, byte(mqtt.PINGRESP)<<4, 0)
}

// appendPublish appends a message. Its QoS is 1, unless way is nil or its earlier messages have had no replies.
func (s *standIn) appendPublish(dst []byte, way *standInWay, size int) []byte {
	const qos1 = 1 << 1
	first := byte(mqtt.PUBLISH) << 4
	head := []byte("\x00\x01t")
	if way != nil && way.expectsReply() {
		way.published++
		first = first | qos1
		head = binary.BigEndian.AppendUint16(head, way.published)
	}
	body := size - 2 - len(head)
	return s.guesser.appendBody(append(appendFixedHeader(dst, first, len(head)+body), head...), body)
}

// expectsReply reports whether the next message of this direction is likely to be acknowledged.
func (w *standInWay) expectsReply() bool {
	unanswered := w.published - w.acknowledged
	return unanswered == 0 || (w.hasReplies && unanswered < keepalive.AssumedLimit-1)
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
