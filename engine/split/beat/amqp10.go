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

// These are the descriptors of some performatives (section 2.7).
const (
	transferCode = 0x14
	detachCode   = 0x16
	endCode      = 0x17
	closeCode    = 0x18
)

// maxPerformative is how much of a transfer or a detach is read. That holds a transfer's fields with the longest delivery
// tag and the state of a transaction.
const maxPerformative = 160

// An amqp10Scanner reads the frames of AMQP 1.0 (section 2.3.1).
type amqp10Scanner struct {
	head     head
	partials partials
}

func (s *amqp10Scanner) scan(b []byte) (int, part) {
	const (
		headerLen, descriptorLen = 8, 3
		usualOffset              = 2
		saslFrame                = 1
		shortDescriptor          = "\x00\x53"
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
		return n, part{kind: k, isMidMessage: s.partials.any()}
	}

	more, isFull := s.head.fill(b[n:], headerLen+descriptorLen)
	n += more
	if !isFull {
		return n, part{}
	}

	// Not even an empty frame may follow a close. A descriptor in a longer encoding could be one.
	code := s.head[headerLen+descriptorLen-1]
	if string(s.head[headerLen:][:len(shortDescriptor)]) != shortDescriptor || code == closeCode {
		return n, part{kind: last}
	}

	if code == transferCode || code == detachCode {
		more, isFull = s.head.fill(b[n:], int(min(size, headerLen+maxPerformative)))
		n += more
	}
	if !isFull {
		return n, part{}
	}

	h := s.head.take()
	s.followDelivery(binary.BigEndian.Uint16(h[6:]), code, h[headerLen+descriptorLen:])
	return n, part{kind: message, skip: size - int64(len(h)), isMidMessage: s.partials.any()}
}

// followDelivery takes a performative and the start of its list, which is borrowed for the call. A message goes on while
// its link's last transfer has the flag "more" and lacks "aborted" (section 2.6.14), unless its link or session ends.
func (s *amqp10Scanner) followDelivery(channel uint16, code byte, list []byte) {
	if code == endCode {
		s.partials.dropChannel(channel)
	}
	if code != transferCode && code != detachCode {
		return
	}

	fields := newAMQP10List(list)
	r := route{channel: channel, handle: fields.readUint()}
	hasMore := false
	if code == transferCode {
		fields.skip(4) // These are delivery-id, delivery-tag, message-format and settled.
		hasMore = fields.readBool()
	}
	if fields.hasFailed {
		s.partials.isUnsure = true
		return
	}

	s.partials.take(r)
	if !hasMore {
		return
	}
	fields.skip(3) // These are rcv-settle-mode, state and resume.
	if isAborted := fields.readBool(); !isAborted {
		s.partials.add(partial{route: r})
	}
}
