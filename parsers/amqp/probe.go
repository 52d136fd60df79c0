package amqp

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxGuess is the largest frame that probing and resynchronisation accept. It limits the damage of a false
	// match, which would swallow that many bytes as its body. Brokers allow 128 KiB by default.
	maxGuess = 256 << 10

	// maxGuessChannel is the largest channel number that probing and resynchronisation accept.
	maxGuessChannel = 4095

	// maxChain is the number of consecutive frames that are checked. Any further bytes are assumed to be valid.
	maxChain = 16

	// resyncBudget limits the candidate frames that one Scan examines to find a boundary.
	resyncBudget = 512
)

// Probe rates how well the start of payload fits AMQP; see parsers.Protocol.
func Probe(payload []byte) parsers.Confidence {
	budget := maxChain
	c := weigh(payload, &budget)
	switch {
	case !c.good:
		return parsers.None
	case c.conclusive || c.exact:
		return parsers.Strong
	}
	return parsers.Weak
}

// resync returns the offset of the first frame boundary in p, or len(p) if there is none. begin is true if p
// starts a segment, where frames usually start. Other positions are tried only after a frame-end octet.
func resync(p []byte, begin bool, budget *int) int {
	for i := 0; i < len(p) && *budget > 0; {
		if i > 0 || begin {
			*budget--
			if c := weigh(p[i:], budget); c.good && (i == 0 || c.conclusive || c.whole > 0) {
				return i
			}
		}
		n := bytes.IndexByte(p[i:], frameEnd)
		if n < 0 {
			break
		}
		i += n + 1
	}
	return len(p)
}

// A chain is the result of trying to parse bytes as consecutive frames.
type chain struct {
	good       bool // no invalid frame was found
	conclusive bool // the first frame cannot be mistaken for another protocol
	exact      bool // the last frame ends exactly at the end of the input
	whole      int  // the number of complete frames
}

func weigh(b []byte, budget *int) (c chain) {
	for len(b) > 0 && c.whole < maxChain {
		if *budget < 0 {
			return c
		}
		*budget--
		var hdr header
		bad := parseHeader(b, &hdr)
		switch {
		case bad != ok && bad != short, hdr.size > maxGuess+frameOverhead, hdr.channel > maxGuessChannel:
			return chain{}
		case bad == short && hdr.size == 0:
			// The frame's size is incomplete. A partial protocol header does not count on its own, because other
			// AMQP versions start the same way.
			c.good = c.whole > 0 || hdr.kind != typePreamble
			if hdr.kind != typePreamble && len(b) > 4 && (b[3] != 0 || b[4] > maxGuess>>16) {
				return chain{}
			}
			return c
		case hdr.name == Method && (bad == ok || len(b) >= methodHeaderLen):
			return chain{} // An unknown method cannot be validated.
		case hdr.kind == typePreamble && bad == short:
			c.good = len(b) >= 6
			return c
		}
		if c.whole == 0 {
			c.conclusive = hdr.kind == typePreamble ||
				(hdr.kind == typeMethod && hdr.name != Method) ||
				(hdr.kind == typeHeader && bad == ok)
		}
		c.good = true
		if bad == short || hdr.size > len(b) {
			return c
		}
		if !hdr.ends(b) {
			return chain{}
		}
		c.whole++
		b = b[hdr.size:]
	}
	c.good = c.whole > 0
	c.exact = c.good && len(b) == 0
	return c
}

// ends reports whether the frame has a valid end octet. b must hold the whole frame.
func (hdr *header) ends(b []byte) bool { return hdr.kind == typePreamble || b[hdr.size-1] == frameEnd }
