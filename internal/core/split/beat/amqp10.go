package beat

import "encoding/binary"

const (
	amqp10Header     = "AMQP\x00\x01\x00\x00"
	amqp10SASLHeader = "AMQP\x03\x01\x00\x00"
	amqp10Beat       = "\x00\x00\x00\x08\x02\x00\x00\x00"
)

// amqp10 is AMQP 1.0. A host sends empty frames if its peer has named an idle timeout (section 2.4.5).
var amqp10 = &dialect{
	client:     []string{amqp10Header, amqp10SASLHeader},
	server:     []string{amqp10Header, amqp10SASLHeader},
	layers:     [Layers]bool{outer: true, inner: true},
	newScanner: func() scanner { return new(amqp10Scanner) },
	beat:       amqp10Beat,
}

// An amqp10Scanner reads the frames of AMQP 1.0 (section 2.3.1).
type amqp10Scanner struct {
	head head
}

func (s *amqp10Scanner) scan(b []byte) (int, part) {
	const (
		headerLen, descriptorLen = 8, 3
		usualOffset              = 2
		saslFrame                = 1
		shortDescriptor          = "\x00\x53"
		closeCode                = 0x18
	)
	n, isFull := s.head.fill(b, headerLen)
	if !isFull {
		return n, part{}
	}

	size := int64(binary.BigEndian.Uint32(s.head))
	k := incomplete
	switch header := string(s.head[:headerLen]); {
	case header == amqp10Header, header == amqp10SASLHeader: // SASL is followed by a second header.
		k = message
	case header == amqp10Beat:
		k = beat
	case s.head[4] != usualOffset, s.head[5] > saslFrame:
		k = last
	case size == headerLen: // This is an empty frame on another channel.
		k = message
	case size < headerLen+descriptorLen:
		k = last
	}
	if k != incomplete {
		s.head.take()
		return n, part{kind: k}
	}

	more, isFull := s.head.fill(b[n:], headerLen+descriptorLen)
	n += more
	if !isFull {
		return n, part{}
	}

	// Not even an empty frame may follow a close. A descriptor in a longer encoding could be one.
	descriptor := s.head.take()[headerLen:]
	if string(descriptor[:2]) != shortDescriptor || descriptor[2] == closeCode {
		return n, part{kind: last}
	}
	return n, part{kind: message, skip: size - headerLen - descriptorLen}
}
