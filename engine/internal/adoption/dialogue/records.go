package dialogue

import (
	"encoding/binary"
	"iter"

	"sheaf/parsers/tls"
)

const (
	headerLength = 5
	// maxNotice is the length of an alert in TLS 1.3 (RFC 8446 section 5.2). A ping of MQTT is as long.
	maxNotice = 2 + 1 + 16
	// maxFinished is the longest Finished of TLS 1.2. A second ClientHello is longer.
	maxFinished = 96
	// A record of TLS 1.3 is overhead13 longer than its content, and one of TLS 1.2 with AES-GCM overhead12.
	overhead13, overhead12 = 1 + 16, 8 + 16
	// maxRefusal is the longest record that is taken for a server's refusal. A session ticket is longer.
	maxRefusal = 64
)

// A recordKind says what a client's TLS record shows without a key.
type recordKind uint8

const (
	recordOther recordKind = iota
	// recordFinished ends the client's handshake.
	recordFinished
	// recordNotice is an alert, or a message that is as short.
	recordNotice
	recordMessage
)

// A recordScanner follows the records of a client, however its bytes are split.
type recordScanner struct {
	header [headerLength]byte
	// filled counts the bytes of header, and left those that remain of a record's body.
	filled, left int
	// hasChangedCipher is set after a ChangeCipherSpec, and hasFinished after the handshake.
	hasChangedCipher, hasFinished bool
	// overhead is known after the handshake.
	overhead int
	// hasMessage is set after the first message, and isAMQP if that was as long as the header of AMQP.
	hasMessage, isAMQP bool
}

// scan yields the kind of each record whose header ends in b, which is borrowed for the call.
func (s *recordScanner) scan(b []byte) iter.Seq[recordKind] {
	return func(yield func(recordKind) bool) {
		for len(b) > s.left {
			b, s.left = b[s.left:], 0
			n := copy(s.header[s.filled:], b)
			b, s.filled = b[n:], s.filled+n
			if s.filled < headerLength {
				return
			}
			s.filled, s.left = 0, int(binary.BigEndian.Uint16(s.header[3:]))
			if !yield(s.classify(tls.Name(s.header[0]), s.left)) {
				return
			}
		}
		s.left -= len(b)
	}
}

// classify follows a record's header. TLS 1.3 disguises the client's Finished and its alerts as application data.
func (s *recordScanner) classify(name tls.Name, length int) recordKind {
	isData := name == tls.ApplicationData
	switch {
	case name == tls.ChangeCipherSpec:
		s.hasChangedCipher = true
	case name == tls.Alert, isData && length <= maxNotice:
		return recordNotice
	case s.hasFinished && isData:
		return s.classifyMessage(length - s.overhead)
	case !s.hasFinished && (isData || s.hasChangedCipher && length <= maxFinished):
		s.hasFinished, s.overhead = true, overhead12
		if isData {
			s.overhead = overhead13
		}
		return recordFinished
	}
	return recordOther
}

// classifyMessage leaves out the two messages that a client of AMQP sends around its login even if it is refused.
func (s *recordScanner) classifyMessage(length int) recordKind {
	isHeader := !s.hasMessage && length == amqpHeaderLength
	s.hasMessage, s.isAMQP = true, s.isAMQP || isHeader
	if isHeader || s.isAMQP && length == amqpCloseOKLength {
		return recordOther
	}
	return recordMessage
}

// hasShortMessage reports whether a server's records include one that is longer than an alert, and short enough for a refusal.
func hasShortMessage(b []byte) bool {
	for len(b) >= headerLength && tls.Name(b[0]) == tls.ApplicationData {
		length := int(binary.BigEndian.Uint16(b[3:]))
		if length > maxNotice && length <= maxRefusal {
			return true
		}
		b = b[min(headerLength+length, len(b)):]
	}
	return false
}
