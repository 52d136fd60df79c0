package mqtt

import (
	"bytes"
	"encoding/binary"
	"unicode/utf8"

	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers"
)

// maxHeader is an upper bound on the bytes that parseHeader needs. Only the search for a topic alias goes that far.
// It is less than a usual segment, so a message that starts a segment is identified there.
const maxHeader = 1024

// A header holds the fields at the start of a message. Offsets are from the message's first byte.
type header struct {
	name     Name
	flags    uint8
	version  uint8 // the protocol level that the message implies, or 0
	fixed    int   // bytes of the fixed header
	size     int   // bytes of the whole message
	id       int   // offset of the packet identifier, 0 when there is none
	topicAt  int   // PUBLISH only
	topicLen int
	alias    uint16 // topic alias, 0 when there is none
	body     int    // offset of what follows the topic, identifier and properties

	// mayHideAlias is set if a topic alias may follow the bytes that were searched.
	mayHideAlias bool
}

func (hdr *header) qos() uint8 { return hdr.flags >> 1 & 3 }

// firstByte marks the valid first bytes of a message (2.2, table 2.2). In 3.1, a PUBREL, SUBSCRIBE or UNSUBSCRIBE
// may have the DUP flag.
var firstByte = func() (ok [256]bool) {
	for i := range ok {
		name := Name(i >> 4)
		flags := i & 0x0f
		switch name {
		case 0:
		case PUBLISH:
			ok[i] = flags>>1&3 != 3 // [MQTT-3.3.1-4]
		case PUBREL, SUBSCRIBE, UNSUBSCRIBE:
			ok[i] = flags == 2 || flags == 10 // [MQTT-3.6.1-1], [MQTT-3.8.1-1], [MQTT-3.10.1-1]
		default:
			ok[i] = flags == 0 // [MQTT-2.2.2-1]
		}
	}
	return ok
}()

// parseHeader parses the start of a message into hdr, which must be zero. It returns short if it needs more bytes;
// maxHeader bytes or the whole message are always enough. Further bytes never change the result. version is the
// flow's protocol level, or 0 if unknown.
func parseHeader(b []byte, version uint8, hdr *header) fault {
	if len(b) == 0 {
		return short
	}
	if !firstByte[b[0]] {
		return faultFirstByte
	}
	hdr.name = Name(b[0] >> 4)
	hdr.flags = b[0] & 0x0f
	length, n, err := mqttpacket.ParseVarint(b[1:])
	switch {
	case err == mqttpacket.ErrShortVarint:
		return short
	case err != nil:
		return faultLength
	}
	hdr.fixed = 1 + n
	hdr.size = hdr.fixed + length
	hdr.body = hdr.fixed
	b = b[:min(len(b), hdr.size)]
	rest := b[hdr.fixed:]

	switch hdr.name {
	case PUBLISH:
		return hdr.publish(b, length, version)

	case CONNECT:
		return hdr.connect(rest, length)

	case CONNACK:
		if length < 2 {
			return faultTooShort
		}
		if len(rest) < 1 {
			return short
		}
		if rest[0] > 1 {
			return faultAckFlags
		}
		hdr.version = 4
		if length > 2 {
			hdr.version = 5
		}
		hdr.body += 2
		return ok

	case PUBACK, PUBREC, PUBREL, PUBCOMP:
		if bad := hdr.identifier(rest, length, 2); bad != ok || length == 2 {
			return bad
		}
		return hdr.reason(rest[2:], version)

	case SUBSCRIBE, UNSUBSCRIBE:
		return hdr.identifier(rest, length, 5)
	case SUBACK:
		return hdr.identifier(rest, length, 3)
	case UNSUBACK:
		if length > 2 {
			hdr.version = 5
		}
		return hdr.identifier(rest, length, 2)

	case PINGREQ, PINGRESP:
		if length != 0 {
			return faultTooLong
		}
		return ok

	case DISCONNECT:
		if length == 0 {
			return ok
		}
		return hdr.reason(rest, version)

	default: // AUTH, version 5 only
		if version != 0 && version != 5 {
			return faultVersion
		}
		hdr.version = 5
		if length == 0 {
			return ok
		}
		return hdr.reason(rest, version)
	}
}

// connect reads a CONNECT as far as the protocol level (3.1.2). A bridge may set the level's top bit.
func (hdr *header) connect(rest []byte, length int) fault {
	if length < 12 {
		return faultTooShort
	}
	if len(rest) < 2 {
		return short
	}
	nameLen := int(binary.BigEndian.Uint16(rest))
	if nameLen != len("MQTT") && nameLen != len("MQIsdp") {
		return faultProtocolName
	}
	if length < nameLen+8 {
		return faultTooShort
	}
	if len(rest) < 2+nameLen+1 {
		return short
	}
	level := rest[2+nameLen] & 0x7f
	switch string(rest[2 : 2+nameLen]) {
	case "MQTT":
		if level != 4 && level != 5 {
			return faultLevel
		}
	case "MQIsdp":
		if level != 3 {
			return faultLevel
		}
	default:
		return faultProtocolName
	}
	hdr.version = level
	hdr.body += 2 + nameLen + 4 // level, flags, keep alive
	return ok
}

// publish reads a PUBLISH (3.3) as far as its topic, identifier and alias.
func (hdr *header) publish(b []byte, length int, version uint8) fault {
	if length < 2 {
		return faultTooShort
	}
	if len(b) < hdr.fixed+2 {
		return short
	}
	hdr.topicAt = hdr.fixed + 2
	hdr.topicLen = int(binary.BigEndian.Uint16(b[hdr.fixed:]))
	hdr.body = hdr.topicAt + hdr.topicLen
	if hdr.qos() > 0 {
		hdr.id = hdr.body
		hdr.body += 2
	}
	if hdr.body > hdr.size {
		return faultTopicLength
	}
	needed := min(hdr.topicLen, parsers.MaxKeyEvent)
	seen := min(needed, len(b)-hdr.topicAt)
	if !validText(b[hdr.topicAt:hdr.topicAt+seen], seen < hdr.topicLen) {
		return faultTopicText
	}
	if seen < needed {
		return short
	}
	canReachAlias := version == 5 && hdr.body+1+aliasSize <= maxHeader
	if needed < hdr.topicLen && !canReachAlias {
		hdr.mayHideAlias = version == 5
		return ok // The topic is too long to buffer, so the fields after it are not read.
	}
	if len(b) < hdr.body {
		return short
	}
	if hdr.id > 0 && b[hdr.id] == 0 && b[hdr.id+1] == 0 {
		return faultZeroID
	}
	if hdr.topicLen == 0 && version == 0 {
		version = 5 // An empty topic implies a topic alias, and so version 5 (3.3.2.3.4).
	}
	if version != 5 {
		return ok
	}
	hdr.version = 5
	properties, n, err := mqttpacket.ParseVarint(b[hdr.body:])
	switch {
	case err == mqttpacket.ErrShortVarint && len(b) < hdr.size:
		return short
	case err != nil:
		return faultPropertyLength
	}
	at := hdr.body + n
	hdr.body = at + properties
	if hdr.body > hdr.size {
		return faultPropertyLength
	}
	return hdr.findAlias(b[:min(len(b), hdr.body, maxHeader)], at)
}

// findAlias searches the properties from offset at for a topic alias. Properties come in any order (2.2.2.2). The
// search ends as soon as no room is left for an alias, so it does not wait for the value of the last property.
func (hdr *header) findAlias(b []byte, at int) fault {
	for at+aliasSize <= hdr.body {
		switch {
		case at+aliasSize <= len(b):
		case len(b) < maxHeader:
			return short
		default:
			hdr.mayHideAlias = true
			return ok
		}
		if b[at] == propTopicAlias {
			hdr.alias = binary.BigEndian.Uint16(b[at+1:])
			return ok
		}
		n, bad := leastPropertySize(b[at:])
		if bad != ok {
			return ok // The receiver closes the connection (4.13).
		}
		at += n
	}
	return ok
}

// identifier reads the packet identifier at the start of rest, which must not be 0 [MQTT-2.2.1-3]. least is the
// minimum remaining length for this message type.
func (hdr *header) identifier(rest []byte, length, least int) fault {
	if length < least {
		return faultTooShort
	}
	if len(rest) < 2 {
		return short
	}
	if rest[0] == 0 && rest[1] == 0 {
		return faultZeroID
	}
	hdr.id = hdr.fixed
	hdr.body = hdr.fixed + 2
	return ok
}

// reason reads a reason code (2.4). Outside CONNACK, only version 5 has one.
func (hdr *header) reason(rest []byte, version uint8) fault {
	if version != 0 && version != 5 {
		return faultTooLong
	}
	if len(rest) < 1 {
		return short
	}
	hdr.version = 5
	good := rest[0] == 0 || rest[0] >= 0x80
	switch hdr.name {
	case PUBACK, PUBREC:
		good = good || rest[0] == 0x10
	case PUBREL, PUBCOMP:
		good = rest[0] == 0 || rest[0] == 0x92
	case DISCONNECT:
		good = good || rest[0] == 0x04
	case AUTH:
		good = rest[0] == 0 || rest[0] == 0x18 || rest[0] == 0x19
	}
	if !good {
		return faultReason
	}
	return ok
}

// validText reports whether b is UTF-8 without U+0000 [MQTT-1.5.4-1], [MQTT-1.5.4-2]. If cut is true, b may end in
// the middle of a character.
func validText(b []byte, cut bool) bool {
	if cut {
		for i := 1; i < utf8.UTFMax && i <= len(b); i++ {
			if tail := b[len(b)-i:]; utf8.RuneStart(tail[0]) {
				if !utf8.FullRune(tail) {
					b = b[:len(b)-i]
				}
				break
			}
		}
	}
	return utf8.Valid(b) && bytes.IndexByte(b, 0) < 0
}
