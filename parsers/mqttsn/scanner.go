package mqttsn

import "sheaf/parsers"

// A Scanner finds the MQTT-SN messages of one flow, one per datagram. It implements parsers.Scanner and keeps no
// state.
type Scanner struct{ protocol parsers.ProtocolID }

// NewScanner returns a scanner for one flow.
func NewScanner(id parsers.ProtocolID) *Scanner { return &Scanner{protocol: id} }

// Lost implements parsers.Scanner. It does nothing, because datagrams are independent.
func (s *Scanner) Lost() {}

// Rescan implements parsers.Scanner.
func (s *Scanner) Rescan(dst []parsers.Span, datagram []byte) []parsers.Span {
	return s.Scan(dst, datagram)
}

// Scan implements parsers.Scanner.
func (s *Scanner) Scan(dst []parsers.Span, b []byte) []parsers.Span {
	if len(b) == 0 {
		return dst
	}
	var hdr header
	if parseHeader(b, &hdr) != ok {
		return append(dst, parsers.OpaqueSpan(len(b)))
	}
	k := &kinds[hdr.name]
	topic, n := hdr.topicKey(b)
	dst = append(dst, parsers.Span{})
	sp := &dst[len(dst)-1] // Filled in place, because a Span is expensive to copy.
	sp.Len = len(b)
	sp.Protocol = s.protocol
	sp.Name = uint8(hdr.name)
	sp.Class = k.class
	sp.Event = topic
	sp.Key = parsers.MessageKey(s.protocol, sp.Name, topic, n)
	sp.Body = hdr.body
	// At QoS 0 and -1 the message ID is always 0, so it is not a per-flow field.
	if hdr.id > 0 && (b[hdr.id] != 0 || b[hdr.id+1] != 0) {
		sp.AddHole(hdr.id, 2, parsers.HoleBig, k.counter, 1)
	}
	return dst
}

// topicKey returns a message's topic and the length to hash with it. The length's high bits hold the type of topic
// ID, so that different types get different keys.
func (hdr *header) topicKey(b []byte) (topic []byte, n int) {
	switch hdr.name {
	case PUBLISH:
		return b[hdr.topic : hdr.topic+2], 2 + int(hdr.flags&maskTopicType)<<16
	case SUBSCRIBE, UNSUBSCRIBE:
		if hdr.text.len == 0 {
			return b[hdr.topic : hdr.topic+2], 2 + topicPredefined<<16
		}
		return hdr.text.of(b), hdr.text.len
	case REGISTER:
		return hdr.text.of(b), hdr.text.len
	}
	return nil, 0
}
