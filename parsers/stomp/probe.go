package stomp

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxGuess is the largest content-length that probing and resynchronisation accept.
	maxGuess = 4 << 20

	// maxChain is the number of consecutive frames that are checked. Any further bytes are assumed to be valid.
	maxChain = 8

	// resyncBudget limits the candidate frames that one Scan examines to find a boundary. A candidate costs one
	// extra unit for every 1<<costShift bytes of headers.
	resyncBudget = 128
	costShift    = 8
)

// Probe rates how well the start of payload fits STOMP; see parsers.Protocol.
func Probe(payload []byte) parsers.Confidence {
	budget := maxChain
	c := weigh(payload, &budget)
	switch {
	case !c.good:
		return parsers.None
	case c.conclusive:
		return parsers.Strong
	}
	return parsers.Weak
}

// resync returns the offset of the first frame boundary in p, or len(p) if there is none. begin is true if p
// starts a segment, where frames usually start. Other positions are tried only after a NUL.
func resync(p []byte, begin bool, budget *int) int {
	for i := 0; i < len(p); {
		if i > 0 || begin {
			if *budget <= 0 {
				break
			}
			if c := weigh(p[i:], budget); c.good && (i == 0 || c.conclusive || c.beats) {
				return i
			}
		}
		n := bytes.IndexByte(p[i:], 0)
		if n < 0 {
			break
		}
		i += n + 1
		for i < len(p) && p[i] == 0 {
			i++
		}
	}
	return len(p)
}

// A chain is the result of trying to parse bytes as consecutive frames.
type chain struct {
	good       bool // no invalid frame was found
	conclusive bool // some frame cannot be mistaken for another protocol
	beats      bool // the input consists only of heart-beats
}

func weigh(b []byte, budget *int) (c chain) {
	for whole := 0; len(b) > 0 && whole < maxChain && *budget > 0; whole++ {
		if n := lineEnds(b); n > 0 {
			c.beats = whole == 0 && n == len(b)
			c.good = true
			b = b[n:]
			continue
		}
		*budget--
		var hdr header
		switch bad := parseHeader(b, &hdr); bad {
		case ok:
		case short:
			*budget -= len(b) >> costShift
			c.good = true
			return c
		default:
			return chain{}
		}
		*budget -= hdr.body >> costShift
		if hdr.length > maxGuess {
			return chain{}
		}
		typical := hdr.typical(b)
		size := hdr.size()
		if size == 0 {
			size = hdr.body + bytes.IndexByte(b[hdr.body:], 0) + 1
		}
		c.good = true
		if size == hdr.body || size > len(b) { // The frame continues beyond the input.
			c.conclusive = c.conclusive || (typical && !hdr.lower)
			return c
		}
		if b[size-1] != 0 {
			return chain{}
		}
		c.conclusive = c.conclusive || typical || (hdr.count > 0 && !hdr.lower)
		b = b[size:]
	}
	return c
}

// typical reports whether a frame has headers that are characteristic of its STOMP command, and that similar text
// protocols lack.
func (hdr *header) typical(b []byte) bool {
	has := func(name string) bool { return bytes.Contains(b[:hdr.body], []byte("\n"+name+":")) }
	switch hdr.name {
	case CONNECT, STOMP:
		return has("accept-version") || has("login") || has("heart-beat")
	case CONNECTED:
		return has("version") || has("session") || has("heart-beat")
	case MESSAGE:
		return hdr.topic.len > 0 && has("message-id")
	case SEND, SUBSCRIBE:
		return hdr.topic.len > 0
	case ACK, NACK:
		return has("id") || has("message-id")
	case RECEIPT:
		return has("receipt-id")
	case BEGIN, COMMIT, ABORT:
		return has("transaction")
	}
	return false
}
