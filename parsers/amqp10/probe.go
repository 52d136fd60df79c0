package amqp10

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxGuess is the largest frame that probing and resynchronisation accept. It limits the damage of a false
	// match, which would swallow that many bytes as its body.
	maxGuess = 1 << 20

	// maxChain is the number of consecutive frames that are checked. Any further bytes are assumed to be valid.
	maxChain = 16

	// resyncBudget limits the candidate frames that one Scan examines to find a boundary.
	resyncBudget = 512

	// minGuess is the minimum number of bytes for judging a frame. They hold its size, data offset and type, or
	// "AMQP", the protocol ID and the major version.
	minGuess = 6
)

// descriptorPrefix starts every performative with a short numeric descriptor. resync searches for it after a frame
// header without an extension.
var descriptorPrefix = []byte{codeDescribed, codeUlong8}

// Probe rates how well the start of payload fits AMQP 1.0; see parsers.Protocol.
func Probe(payload []byte) parsers.Confidence {
	budget := maxChain
	switch c := weigh(payload, &budget); {
	case !c.good:
		return parsers.None
	case c.conclusive:
		return parsers.Strong
	}
	return parsers.Weak
}

// resync returns the offset of the first frame boundary in p, or len(p) if there is none. begin is true if p
// starts a segment, where frames usually start. At other positions, the frame must have a known performative.
func resync(p []byte, begin bool, budget *int) int {
	if begin {
		if c := weigh(p, budget); c.good {
			return 0
		}
	}
	for at := frameHeaderLen; *budget > 0; {
		i := bytes.Index(p[min(at, len(p)):], descriptorPrefix)
		if i < 0 {
			break
		}
		at += i + 1
		if b := p[at-1-frameHeaderLen:]; b[4] == frameHeaderLen/4 {
			if c := weigh(b, budget); c.good && c.conclusive {
				return at - 1 - frameHeaderLen
			}
		}
	}
	return len(p)
}

// A chain is the result of trying to parse bytes as consecutive frames.
type chain struct {
	good       bool // no invalid frame was found
	conclusive bool // some frame cannot be mistaken for another protocol
}

func weigh(b []byte, budget *int) (c chain) {
	for whole := 0; len(b) > 0 && whole < maxChain && *budget > 0; whole++ {
		*budget--
		var hdr header
		bad := parseHeader(b, &hdr)
		switch {
		case bad != ok && bad != short, hdr.size > maxGuess:
			return chain{}
		case len(b) < minGuess:
			c.good = whole > 0 && (b[0] == 0 || hdr.preamble)
			return c
		case hdr.preamble:
			c.conclusive = c.conclusive || bad == ok
		case b[4] != frameHeaderLen/4 || b[5] > typeSASL:
			return chain{}
		case hdr.name >= Open:
			c.conclusive = true
		case hdr.name == Performative && bad == ok:
			return chain{} // An unknown performative cannot be validated.
		}
		c.good = true
		if bad == short || hdr.size > len(b) {
			return c
		}
		b = b[hdr.size:]
	}
	return c
}
