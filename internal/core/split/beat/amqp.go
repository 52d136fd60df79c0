package beat

import "encoding/binary"

const (
	amqpHeader = "AMQP\x00\x00\x09\x01"
	amqpBeat   = "\x08\x00\x00\x00\x00\x00\x00\xce"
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
	closing kind
}

func (s *amqpScanner) scan(b []byte) (int, part) {
	const (
		headerLen, methodLen       = 7, 4
		methodFrame, bodyFrame     = 1, 3
		frameEnd                   = 0xce
		closeMethod, closeOKMethod = "\x00\x0a\x00\x32", "\x00\x0a\x00\x33"
	)
	if k := s.closing; k != incomplete {
		s.closing = incomplete
		return 1, closeUnit(k, b[0], frameEnd)
	}

	n, isFull := s.head.fill(b, headerLen)
	if isFull && s.head[0] == methodFrame {
		var more int
		more, isFull = s.head.fill(b[n:], headerLen+methodLen)
		n += more
	}
	if !isFull {
		return n, part{}
	}

	h := s.head.take()
	method := string(h[headerLen:])
	rest := int64(binary.BigEndian.Uint32(h[3:])) - int64(len(method))
	switch {
	case string(h) == amqpHeader[:headerLen]:
		return n, part{kind: message, skip: int64(len(amqpHeader) - headerLen)}
	case string(h) == amqpBeat[:headerLen]:
		s.closing = beat
	case h[0] < methodFrame, h[0] > bodyFrame, rest < 0, method == closeMethod, method == closeOKMethod:
		return n, part{kind: last}
	default:
		s.closing = message
	}
	return n, part{skip: rest}
}
