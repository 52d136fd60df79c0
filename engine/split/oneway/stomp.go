package oneway

import (
	"bytes"
	"strconv"
)

// stomp is the dialect of STOMP 1.0 to 1.2. Brokers name the headers for calls after JMS or AMQP.
type stomp struct {
	// isAcknowledged is set once the client has a subscription whose messages it acknowledges.
	isAcknowledged bool
}

// stompHeaders are what the headers of a frame have shown.
type stompHeaders struct {
	properties
	isConfirmed    bool // isConfirmed is set by a receipt or a transaction.
	isAcknowledged bool // isAcknowledged is set by an ack other than auto.
	hasLength      bool
	length         int64
}

func (s *stomp) read(head []byte, from side) unit {
	if head[0] == '\n' || head[0] == '\r' {
		return unit{kind: trailer, size: 1}
	}

	var h stompHeaders
	command, rest, _ := cutLine(head)
	for {
		line, next, isComplete := cutLine(rest)
		if !isComplete {
			return unit{}
		}
		rest = next
		if len(line) == 0 {
			break
		}
		if !h.add(line) {
			return unit{kind: unreadable}
		}
	}
	header := head[:len(head)-len(rest)]
	if bytes.IndexByte(header, 0) >= 0 { // The frame has ended without its empty line.
		return unit{kind: unreadable}
	}

	size := int64(len(header)) + h.length
	u := unit{kind: other, size: size}
	switch {
	case from == client && isAny(command, "SEND"):
		u = h.unit(size, !h.isConfirmed)
	case from == server && isAny(command, "MESSAGE"):
		u = h.unit(size, !s.isAcknowledged)
	case from == client && isAny(command, "SUBSCRIBE"):
		s.isAcknowledged = s.isAcknowledged || h.isAcknowledged
	}
	u.endsAtNUL = true
	return u
}

// add takes a header, and reports whether it is valid. Of repeated lengths, the first counts (STOMP 1.2, "Repeated
// Header Entries").
func (h *stompHeaders) add(line []byte) bool {
	name, text, _ := bytes.Cut(line, []byte(":"))
	text = bytes.TrimSpace(text)
	switch {
	case string(name) == "content-length" && !h.hasLength:
		length, err := strconv.ParseUint(string(text), 10, 32)
		h.length = int64(length)
		h.hasLength = true
		return err == nil
	case isAny(name, "receipt", "transaction"):
		h.isConfirmed = true
	case isAny(name, "ack"):
		h.isAcknowledged = h.isAcknowledged || string(text) != "auto"
	case isAny(name, "reply-to", "reply_to", "replyTo", "JMSReplyTo"):
		h.hasReplyAddress = true
	case isAny(name, "correlation-id", "correlation_id", "correlationId", "JMSCorrelationID"):
		h.hasCorrelationID = true
	}
	return true
}

// cutLine returns the first line of b without its LF or CRLF, and the bytes after it.
func cutLine(b []byte) (line, rest []byte, isComplete bool) {
	line, rest, isComplete = bytes.Cut(b, []byte("\n"))
	return bytes.TrimSuffix(line, []byte("\r")), rest, isComplete
}

// isAny reports whether a word is one of the names, in any case.
func isAny(word []byte, names ...string) bool {
	for _, name := range names {
		if len(word) == len(name) && bytes.EqualFold(word, []byte(name)) {
			return true
		}
	}
	return false
}
