package mqttsn

import (
	"encoding/binary"
	"unicode/utf8"
)

// encapsulated is the message type of a forwarder's encapsulation header (5.5).
const encapsulated = 0xfe

// The bits of the flags (5.3.4).
const (
	flagDup       = 1 << 7
	flagRetain    = 1 << 4
	flagWill      = 1 << 3
	flagClean     = 1 << 2
	maskTopicType = 3
)

// The types of topic IDs.
const (
	topicNormal     = 0
	topicPredefined = 1
	topicShort      = 2
)

// An extent is the position of a field. Offsets are from the datagram's first byte.
type extent struct{ off, len int }

func (p extent) of(b []byte) []byte { return b[p.off : p.off+p.len] }

// A header holds the fields that precede a message's data.
type header struct {
	name     Name
	encapLen int    // bytes of the forwarder's encapsulation header, or 0
	flags    uint8  // 0 when there are none
	topic    int    // offset of the topic ID, 0 when there is none
	id       int    // offset of the message ID, 0 when there is none
	text     extent // client ID or topic name
	body     int    // offset of the data; the datagram's end when there is none
}

// parseHeader parses a datagram, which is one message, into hdr, which must be zero. After an error, hdr.body is
// its approximate offset.
func parseHeader(b []byte, hdr *header) fault {
	length, head, bad := lengths(b)
	if bad != ok {
		return bad
	}
	if b[head] == encapsulated { // The message follows the encapsulation header.
		if length < head+2 || length >= len(b) {
			return faultEncapsulation
		}
		hdr.encapLen = length
		hdr.body = length
		length, head, bad = lengths(b[hdr.encapLen:])
		if bad != ok {
			return bad
		}
	}
	at := hdr.encapLen + head
	hdr.body = at + 1
	if hdr.encapLen+length != len(b) {
		return faultLength
	}
	if b[at] == encapsulated {
		return faultEncapsulation
	}
	if int(b[at])+1 >= len(kinds) || kinds[b[at]+1].name == "" {
		return faultType
	}
	hdr.name = Name(b[at] + 1)
	return hdr.fields(b, at+1)
}

// fields reads what follows the message type.
func (hdr *header) fields(b []byte, at int) fault {
	k := &kinds[hdr.name]
	end := at + int(k.fixed)
	if end > len(b) || (k.rest == nothing && end < len(b)) {
		return faultSize
	}
	hdr.body = end
	if k.flags != none {
		hdr.flags = b[at]
	}
	if k.topic != none {
		hdr.topic = at + int(k.topic)
	}
	if k.id != none {
		hdr.id = at + int(k.id)
	}
	left := len(b) - end
	switch {
	case hdr.name == CONNECT && b[at+1] != 1:
		return faultProtocol
	case hdr.name == DISCONNECT && left != 0 && left != 2: // The two-byte duration is optional.
		return faultSize
	case k.flags != none && hdr.flags&maskTopicType == maskTopicType:
		return faultTopicType
	}
	switch {
	case k.rest == text, k.rest == named && hdr.flags&maskTopicType != topicPredefined:
		if left == 0 {
			return faultSize
		}
		hdr.text = extent{end, left}
	case k.rest == client:
		hdr.text = extent{end, left}
	case k.rest == named:
		if left != 2 {
			return faultSize
		}
		hdr.topic = end
		hdr.body = len(b)
	}
	if hdr.text.len > 0 {
		if !utf8.Valid(hdr.text.of(b)) {
			return faultText
		}
		hdr.body = len(b)
	}
	return ok
}

// lengths reads the length field of a message (5.2.1). It also returns the offset of the message type, which is
// within b.
func lengths(b []byte) (length, head int, bad fault) {
	if len(b) < 2 {
		return 0, 0, faultLength
	}
	length = int(b[0])
	head = 1
	if length == 1 {
		if len(b) < 4 {
			return 0, 0, faultLength
		}
		length = int(binary.BigEndian.Uint16(b[1:]))
		head = 3
	}
	if length <= head || length > len(b) {
		return 0, 0, faultLength
	}
	return length, head, ok
}
