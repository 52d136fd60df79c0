package beat

import (
	"bytes"

	"sheaf/internal/base/carryover"
)

// A kind says what a unit of a protocol is. A restart saves its number.
type kind uint8

const (
	incomplete kind = iota
	message
	beat
	answer
	envelope // It is the header of a WebSocket frame with data.
	last     // It is a goodbye, or unreadable. Nothing may be inserted after it.
)

// A part is what a scanner has found out about the current unit.
type part struct {
	// skip is the number of further bytes that the scanner need not see. Unless kind is incomplete, they end the unit.
	skip int64
	kind kind
	// isMidMessage is set if a message of several units is unfinished after this one.
	isMidMessage bool
	// announcesBeats is set for a STOMP header that asks for heartbeats, and for a WebSocket subprotocol that has them.
	announcesBeats bool

	// The remaining fields are WebSocket's.
	token        string      // token is the payload of a ping or pong.
	frame        frameHeader // frame describes an envelope.
	hasExtension bool        // hasExtension is set for an upgrade with an extension, which may change the payloads.
	ignoresPongs bool        // ignoresPongs is set for a subprotocol whose hosts send their keepalives regardless of pongs.
}

// A scanner reads one direction of one protocol. Its results do not depend on how the bytes are split.
type scanner interface {
	// scan consumes at least one byte of b, and none beyond the current unit. It borrows b for the call.
	scan(b []byte) (n int, p part)
	// save returns the scanner's state. restore undoes that in a new scanner, except for the head, which is scanned again.
	// It reports false if the state is damaged.
	save() carryover.BeatScanner
	restore(saved *carryover.BeatScanner) bool
}

// A head collects the first bytes of a unit. It owns them.
type head []byte

// fill takes bytes from b until the head has the given size, and returns their number.
func (h *head) fill(b []byte, size int) (n int, isFull bool) {
	n = min(len(b), max(size-len(*h), 0))
	*h = append(*h, b[:n]...)
	return n, len(*h) >= size
}

// take empties the head, and returns its bytes. They are borrowed until the next fill.
func (h *head) take() []byte {
	b := *h
	*h = b[:0]
	return b
}

const (
	// lineEdge is how many bytes at each end of a long line are kept. They hold its keyword, and a length at its end.
	lineEdge = 32
	// ellipsis replaces the middle of a long line. No keyword or number contains it.
	ellipsis = 0xff
	maxLine  = 2*lineEdge + 1
)

// A lineReader collects lines of any length in bounded memory, by leaving out the middle of long ones.
type lineReader struct {
	kept head
}

// read consumes b up to the end of a line. It returns a complete line without its LF or CRLF, which is borrowed from b or
// until the next call.
func (r *lineReader) read(b []byte) (n int, line []byte, isComplete bool) {
	n = bytes.IndexByte(b, '\n') + 1
	if n == 0 {
		r.keep(b)
		return len(b), nil, false
	}

	line = b[:n]
	if len(r.kept) > 0 || n > maxLine {
		r.keep(line)
		line = r.kept.take()
	}
	return n, bytes.TrimSuffix(line[:len(line)-1], []byte("\r")), true
}

func (r *lineReader) keep(b []byte) {
	if len(b) > 2*maxLine { // Only the ends of b can survive.
		r.kept = append(r.kept, b[:maxLine]...)
		b = b[len(b)-maxLine:]
	}
	r.kept = append(r.kept, b...)
	if len(r.kept) <= maxLine {
		return
	}

	copy(r.kept[lineEdge+1:], r.kept[len(r.kept)-lineEdge:])
	r.kept[lineEdge] = ellipsis
	r.kept = r.kept[:maxLine]
}

// closeUnit checks that a unit of the given kind ends with the byte that its protocol requires.
func closeUnit(k kind, got, want byte) part {
	if got != want {
		return part{kind: last}
	}
	return part{kind: k}
}
