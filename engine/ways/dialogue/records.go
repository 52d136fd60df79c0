package dialogue

import (
	"iter"

	"sheaf/engine/observe/reply"
	"sheaf/parsers/tls"
)

const (
	// maxNotice is the length of an alert in TLS 1.3 (RFC 8446 section 5.2). A ping of MQTT is as long.
	maxNotice = 2 + 1 + 16
	// maxFinished is the longest Finished of TLS 1.2. A second ClientHello is longer.
	maxFinished = 96
	// overhead13 is the number of bytes that encryption adds to a record in TLS 1.3. Java adds javaPadding more.
	overhead13  = 1 + 16
	javaPadding = 16
	// finished12 is the length of a Finished of TLS 1.2 before its encryption.
	finished12 = 16
	// maxRefusal is the longest record that is taken for a server's refusal. A session ticket is longer.
	maxRefusal = 64
)

// A recordKind classifies a client's TLS record by its header, without decrypting it.
type recordKind uint8

const (
	recordOther recordKind = iota
	// recordFinished ends the client's handshake.
	recordFinished
	// recordNotice is an alert, or a message that is as short.
	recordNotice
	recordMessage
)

// A record describes one of a client's TLS records. The length is that of its encrypted body.
type record struct {
	kind   recordKind
	length int
}

// A recordScanner follows the records of a client.
type recordScanner struct {
	headers tls.HeaderScanner
	// hasChangedCipher is set after a ChangeCipherSpec.
	hasChangedCipher bool
	// finished is the length of the record that has ended the client's handshake, or zero.
	// isTLS13 is valid from then on.
	finished int
	isTLS13  bool
	// hasMessage is set after the first message. isAMQP is set if that message had the
	// length of AMQP's protocol header.
	hasMessage, isAMQP bool
}

// scan yields each record whose header ends in b, which is borrowed for the call.
func (s *recordScanner) scan(b []byte) iter.Seq[record] {
	return func(yield func(record) bool) {
		for _, h := range s.headers.Scan(b) {
			length := h.FragmentLen()
			if !yield(record{s.classify(h.Name(), length), length}) {
				return
			}
		}
	}
}

// isNotice reports whether a record is an alert, or a message that is as short.
func isNotice(name tls.Name, length int) bool {
	return name == tls.Alert || (name == tls.ApplicationData && length <= maxNotice)
}

// classify processes a record's header. TLS 1.3 disguises the client's Finished and its alerts as application data.
func (s *recordScanner) classify(name tls.Name, length int) recordKind {
	isData := name == tls.ApplicationData
	switch {
	case name == tls.ChangeCipherSpec:
		s.hasChangedCipher = true
	case isNotice(name, length):
		return recordNotice
	case s.finished != 0 && isData:
		return s.classifyMessage(length)
	case s.finished == 0 && (isData || (s.hasChangedCipher && length <= maxFinished)):
		s.finished = length
		s.isTLS13 = isData
		return recordFinished
	}
	return recordOther
}

// classifyMessage returns recordOther for AMQP's protocol header, because the login follows
// only after the server's answer.
func (s *recordScanner) classifyMessage(length int) recordKind {
	isFirst := !s.hasMessage
	s.hasMessage = true
	if !isFirst || !s.mayHold(length, reply.AMQPHeaderLength) {
		return recordMessage
	}
	s.isAMQP = true
	return recordOther
}

// mayHold reports whether a record's length fits a plaintext of the given size.
func (s *recordScanner) mayHold(length, size int) bool {
	return s.plainSize(length) == size || (s.isTLS13 && s.plainSize(length) == size+javaPadding)
}

// plainSize returns the size of the plaintext in a record of either side, with any padding.
func (s *recordScanner) plainSize(length int) int {
	if s.isTLS13 {
		return length - overhead13
	}
	return length - (s.finished - finished12)
}

// mayBeGoodbye reports whether a record's length fits an alert, a DISCONNECT of MQTT, or a Connection.CloseOk of AMQP.
func (s *recordScanner) mayBeGoodbye(length int) bool {
	const (
		alert             = 2
		longestDisconnect = 4
		closeOK           = 12
	)
	return s.plainSize(length) <= longestDisconnect ||
		s.mayHold(length, alert) ||
		(s.isAMQP && s.mayHold(length, closeOK))
}

// hasShortMessage reports whether a server's records include one that is longer than an alert,
// and short enough for a refusal.
func hasShortMessage(b []byte) bool {
	var headers tls.HeaderScanner
	for _, h := range headers.Scan(b) {
		if h.Name() != tls.ApplicationData {
			break
		}
		if length := h.FragmentLen(); length > maxNotice && length <= maxRefusal {
			return true
		}
	}
	return false
}
