package beat

import "encoding/binary"

const (
	amqpHeader = "AMQP\x00\x00\x09\x01"
	amqpBeat   = "\x08\x00\x00\x00\x00\x00\x00\xce"
)

// These are the types of the frames of AMQP 0-9-1 that are no heartbeats.
const (
	methodFrame = 1
	headerFrame = 2
	bodyFrame   = 3
)

const (
	amqpHeaderLen    = 7  // A frame's header has its type, channel and size.
	methodLen        = 4  // A method begins with its class and number.
	contentHeaderLen = 12 // A content header begins with its class, its weight and the body's size.
)

// amqp is AMQP 0-9-1. Both hosts send heartbeats, which get no answer (section 4.2.7).
var amqp = &dialect{
	client:     []string{amqpHeader},
	server:     []string{"\x01\x00\x00"}, // This begins connection.start.
	layers:     [Layers]bool{outer: true, inner: true},
	newScanner: func() scanner { return new(amqpScanner) },
	beat:       amqpBeat,
}

// An amqpScanner reads the frames of AMQP 0-9-1 (section 4.2.3).
type amqpScanner struct {
	head head
	// closing is the kind of the frame whose last byte comes next, or incomplete.
	closing  kind
	partials partials
}

func (s *amqpScanner) scan(b []byte) (int, part) {
	const (
		frameEnd                   = 0xce
		closeMethod, closeOKMethod = "\x00\x0a\x00\x32", "\x00\x0a\x00\x33"
	)
	if k := s.closing; k != incomplete {
		s.closing = incomplete
		p := closeUnit(k, b[0], frameEnd)
		p.isMidMessage = s.partials.any()
		return 1, p
	}

	n, isFull := s.head.fill(b, amqpHeaderLen)
	if isFull {
		var more int
		more, isFull = s.head.fill(b[n:], amqpHeaderLen+amqpFrontLen(s.head))
		n += more
	}
	if !isFull {
		return n, part{}
	}

	h := s.head.take()
	front := h[amqpHeaderLen:]
	rest := int64(binary.BigEndian.Uint32(h[3:])) - int64(len(front))
	switch {
	case string(h) == amqpHeader[:amqpHeaderLen]:
		return n, part{kind: message, skip: int64(len(amqpHeader) - amqpHeaderLen), isMidMessage: s.partials.any()}
	case string(h) == amqpBeat[:amqpHeaderLen]:
		s.closing = beat
	case h[0] < methodFrame, h[0] > bodyFrame, rest < 0, string(front) == closeMethod, string(front) == closeOKMethod:
		return n, part{kind: last}
	default:
		s.closing = message
		s.followContent(h)
	}
	return n, part{skip: rest}
}

// amqpFrontLen returns how much of a frame's payload the scanner reads. The header is borrowed for the call.
func amqpFrontLen(header []byte) int {
	switch size := binary.BigEndian.Uint32(header[3:]); {
	case header[0] == methodFrame:
		return methodLen
	case header[0] == headerFrame && size >= contentHeaderLen:
		return contentHeaderLen
	}
	return 0
}

// followContent takes a frame's header and the front of its payload, which are borrowed for the call. A message is a
// method, a content header and the frames of its body. Any other method on its channel ends it early (section 4.2.6).
func (s *amqpScanner) followContent(h []byte) {
	const (
		basicClass   = 60 << 16
		basicPublish = basicClass | 40
		basicReturn  = basicClass | 50
		basicDeliver = basicClass | 60
		basicGetOK   = basicClass | 71
	)
	r := route{channel: binary.BigEndian.Uint16(h[1:])}
	size, front := uint64(binary.BigEndian.Uint32(h[3:])), h[amqpHeaderLen:]
	missing := s.partials.take(r).missing

	switch {
	case h[0] == methodFrame:
		switch binary.BigEndian.Uint32(front) {
		case basicPublish, basicReturn, basicDeliver, basicGetOK:
			s.partials.add(partial{route: r})
		}
		return
	case h[0] == bodyFrame:
		missing -= min(missing, size)
	case len(front) == contentHeaderLen:
		missing = binary.BigEndian.Uint64(front[4:])
	}
	if missing > 0 {
		s.partials.add(partial{route: r, missing: missing})
	}
}
