package amqp

import "encoding/binary"

// The types of frames (4.2.3).
const (
	typeMethod    = 1
	typeHeader    = 2
	typeBody      = 3
	typeHeartbeat = 8
	typePreamble  = 'A'
)

const (
	// preamble is the protocol header that a client sends first (4.2.2). A broker sends it in reply to a version
	// that it does not support.
	preamble = "AMQP\x00\x00\x09\x01"

	frameHeaderLen = 7    // type, channel, size
	frameEnd       = 0xce // the octet after the payload
	frameOverhead  = frameHeaderLen + 1

	methodHeaderLen  = frameHeaderLen + 4  // plus class and method
	contentHeaderLen = frameHeaderLen + 14 // plus class, weight, body size and property flags

	// maxFrame is the largest accepted content body frame, and maxNonBody the largest accepted frame of any other
	// type. Clients and brokers usually negotiate 128 KiB.
	maxFrame   = 256 << 20
	maxNonBody = 1 << 20

	// maxHeader is an upper bound on the bytes that parseHeader needs: a basic.deliver with three short strings.
	maxHeader = methodHeaderLen + 3*256 + 9
)

// An extent is the position of a field. Offsets are from the frame's first byte.
type extent struct{ off, len int }

func (p extent) of(b []byte) []byte { return b[p.off : p.off+p.len] }

// A header holds the fields at the start of a frame.
type header struct {
	kind    byte // the frame type, such as typeMethod
	name    Name
	channel uint16
	size    int // bytes of the whole frame

	consumer extent // consumer tag with its length, zero when there is none
	delivery int    // offset of the delivery tag, 0 when there is none
	exchange extent // set for methods with content
	key      extent // the routing key, set for methods with content
	content  int64  // the body size that a content header announces
}

// parseHeader parses the start of a frame into hdr, which must be zero. It returns short if it needs more bytes;
// maxHeader bytes or the whole frame are always enough. Further bytes never change the result. The caller must
// check the frame's end octet.
func parseHeader(b []byte, hdr *header) fault {
	if len(b) == 0 {
		return short
	}
	hdr.kind = b[0]
	switch b[0] {
	case typeMethod, typeHeader, typeBody, typeHeartbeat:
	case typePreamble:
		hdr.name = ProtocolHeader
		hdr.size = len(preamble)
		n := min(len(b), len(preamble))
		switch {
		case string(b[:n]) != preamble[:n]:
			return faultPreamble
		case n < len(preamble):
			return short
		}
		return ok
	default:
		return faultType
	}
	if len(b) < frameHeaderLen {
		return short
	}
	hdr.channel = binary.BigEndian.Uint16(b[1:])
	payload := binary.BigEndian.Uint32(b[3:])
	if payload > maxFrame || (payload > maxNonBody && hdr.kind != typeBody) {
		return faultSize
	}
	hdr.size = int(payload) + frameOverhead
	b = b[:min(len(b), hdr.size-1)]
	if hdr.kind == typeMethod {
		return hdr.method(b)
	}
	if (hdr.kind == typeHeartbeat) != (hdr.channel == 0) { // 4.2.7, 4.2.6
		return faultChannel
	}
	switch hdr.kind {
	case typeHeader:
		return hdr.contentHeader(b)
	case typeBody:
		hdr.name = ContentBody
	default:
		hdr.name = Heartbeat
		if payload != 0 {
			return faultTooLong
		}
	}
	return ok
}

// contentHeader reads a content header as far as its property flags (4.2.6.1).
func (hdr *header) contentHeader(b []byte) fault {
	hdr.name = ContentHeader
	if hdr.size < contentHeaderLen+1 {
		return faultTooShort
	}
	if len(b) < contentHeaderLen {
		return short
	}
	if binary.BigEndian.Uint16(b[frameHeaderLen:]) != classBasic {
		return faultClass
	}
	if binary.BigEndian.Uint16(b[frameHeaderLen+2:]) != 0 {
		return faultWeight
	}
	size := binary.BigEndian.Uint64(b[frameHeaderLen+4:])
	if size >= 1<<62 {
		return faultSize
	}
	hdr.content = int64(size)
	if b[contentHeaderLen-1]&3 != 0 { // The lowest two flag bits are not assigned to properties.
		return faultFlags
	}
	return ok
}

// method reads a method frame as far as its routing key, consumer tag and delivery tag (4.2.4).
func (hdr *header) method(b []byte) fault {
	hdr.name = Method
	if hdr.size < methodHeaderLen+1 {
		return faultTooShort
	}
	if len(b) < methodHeaderLen {
		return short
	}
	class := binary.BigEndian.Uint16(b[frameHeaderLen:])
	hdr.name = methodName(class, binary.BigEndian.Uint16(b[frameHeaderLen+2:]))
	if hdr.name != Method && (class == classConnection) != (hdr.channel == 0) { // 4.2.3
		return faultChannel
	}
	at := methodHeaderLen
	switch hdr.name {
	case BasicAck, BasicNack, BasicReject:
		hdr.delivery = at
		if hdr.size < at+9+1 {
			return faultTooShort
		}
		return ok
	case BasicConsumeOK, BasicDeliver:
		if bad := hdr.shortString(b, at, &hdr.consumer); bad != ok {
			return bad
		}
		hdr.consumer.off--
		hdr.consumer.len++
		if hdr.name == BasicConsumeOK {
			return ok
		}
		hdr.delivery = at + hdr.consumer.len
		at = hdr.delivery + 9 // the delivery tag and the redelivered flag
	case BasicGetOK:
		hdr.delivery = at
		at += 9
	case BasicPublish:
		at += 2 // a reserved field, which was the ticket in 0-9
	case BasicReturn:
		var text extent
		if bad := hdr.shortString(b, at+2, &text); bad != ok {
			return bad
		}
		at = text.off + text.len
	default:
		return ok
	}
	if bad := hdr.shortString(b, at, &hdr.exchange); bad != ok {
		return bad
	}
	return hdr.shortString(b, hdr.exchange.off+hdr.exchange.len, &hdr.key)
}

// shortString reads a short string (4.2.5.3).
func (hdr *header) shortString(b []byte, at int, p *extent) fault {
	if at+1 > hdr.size-1 {
		return faultString
	}
	if at >= len(b) {
		return short
	}
	n := int(b[at])
	if at+1+n > hdr.size-1 {
		return faultString
	}
	if at+1+n > len(b) {
		return short
	}
	*p = extent{at + 1, n}
	return ok
}
