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
		return recordMessage
	case !s.hasFinished && (isData || s.hasChangedCipher && length <= maxFinished):
		s.hasFinished = true
		return recordFinished
	}
	return recordOther
}
