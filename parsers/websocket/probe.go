package websocket

import (
	"unicode/utf8"

	"sheaf/internal/base/wsframe"
	"sheaf/parsers"
)

const (
	// maxChain is the number of consecutive frames that are checked. Any further bytes are assumed to be valid.
	maxChain = 8
	// maxLook is the number of bytes of a frame's payload that are examined.
	maxLook = 512

	// resyncBudget limits the candidate frames that one Scan examines to find a boundary.
	resyncBudget = 64

	// These are the minimum weights of evidence for accepting a frame boundary at the start of a segment, for
	// accepting one in the middle, and for recognising the protocol on any port.
	beginWeight  = 2
	insideWeight = 8
	strongWeight = 10

	exactWeight   = 4 // added if the last frame ends exactly at the end of the segment
	maxTextWeight = 8 // the most that a text frame adds, at one per two bytes
)

// probe rates how well the start of payload fits WebSocket that carries inner, or that carries anything if inner
// is nil; see parsers.Protocol.
func probe(payload []byte, inner *parsers.Protocol) parsers.Confidence {
	if len(payload) > 0 && (payload[0] == 'G' || payload[0] == 'H') {
		return probeUpgrade(payload, inner)
	}
	budget := maxChain
	var unmasked []byte
	c := weigh(payload, inner, &unmasked, &budget)
	switch {
	case c.reaches(strongWeight):
		return parsers.Strong
	case c.begins() && c.weight > 0:
		return parsers.Weak
	}
	return parsers.None
}

// probeUpgrade rates an HTTP upgrade. A truncated one is enough if it already names the inner protocol. It is not
// enough for generic WebSocket, because a subprotocol might still follow.
func probeUpgrade(payload []byte, inner *parsers.Protocol) parsers.Confidence {
	var u upgrade
	bad := parseUpgrade(payload, &u)
	switch {
	case !u.websocket || (inner == nil && bad != ok), inner != nil && !u.hasSubprotocol(inner.Name):
		return parsers.None
	}
	return parsers.Strong
}

// resync returns the offset of the first frame boundary in p, or len(p) if there is none. begin is true if p
// starts a segment. Frames usually start there, so other positions need more evidence.
func (s *Scanner) resync(p []byte, begin bool, budget *int) int {
	if begin && (p[0] == 'G' || p[0] == 'H') {
		var u upgrade
		if bad := parseUpgrade(p, &u); bad == ok || (bad == short && u.websocket) {
			return 0
		}
	}
	for i := range p {
		if *budget <= 0 {
			break
		}
		var h header
		if firstByte(p[i], &h) != ok || (i > 0 && !fits(p[i:])) {
			continue
		}
		c := weigh(p[i:], s.innerProtocol, &s.unmasked, budget)
		if (begin && i == 0 && c.begins()) || c.reaches(insideWeight) {
			return i
		}
	}
	return len(p)
}

// fits is a cheap filter for frame boundaries in the middle of a segment. It rejects a frame whose 7-bit length
// extends past the end of p.
func fits(p []byte) bool {
	if len(p) < 2 {
		return false
	}
	n := int(p[1] & wsframe.MaskLength)
	return n >= wsframe.Length16 || n <= len(p)-2
}

// A chain is the result of trying to parse bytes as consecutive frames.
type chain struct {
	good   bool // no invalid frame was found
	exact  bool // the last frame ends with the input, or maxChain frames are valid
	whole  int  // the number of complete frames
	weight int  // the total evidence for the protocol
}

// begins reports whether there is enough evidence for a position where a frame is expected, such as the start of a
// segment.
func (c *chain) begins() bool { return c.good && (c.exact || c.weight >= beginWeight) }

// reaches reports whether the evidence reaches the given weight. The frames must also end exactly with the input,
// or at least two must be complete.
func (c *chain) reaches(weight int) bool {
	byExactEnd := c.exact && c.weight+exactWeight >= weight
	byTwoFrames := c.whole > 1 && c.good && c.weight >= weight
	return byExactEnd || byTwoFrames
}

// weigh parses b as consecutive frames and sums the evidence. It uses the spare capacity of *unmasked as scratch
// space, and leaves its content unchanged.
func weigh(b []byte, inner *parsers.Protocol, unmasked *[]byte, budget *int) (c chain) {
	masked := false
	for len(b) > 0 && c.whole < maxChain {
		if *budget <= 0 {
			c.good = c.whole > 0
			return c
		}
		*budget--
		var h header
		switch parseHeader(b, &h) {
		case ok:
		case short:
			c.good = c.whole > 0
			return c
		default:
			return chain{}
		}
		if c.whole > 0 && h.masked != masked { // All frames of one direction are masked, or none is (5.1).
			return chain{}
		}
		masked = h.masked
		have := min(h.len, len(b)-h.size)
		look := b[h.size : h.size+min(have, maxLook)]
		from := len(*unmasked)
		if masked {
			*unmasked = parsers.Mask(*unmasked, look, h.key, 0)
			look = (*unmasked)[from:]
		}
		weight, fits := h.weigh(look, inner)
		*unmasked = (*unmasked)[:from]
		if !fits {
			return chain{}
		}
		c.weight += weight
		if have < h.len {
			c.good = true
			return c
		}
		c.whole++
		b = b[h.size+h.len:]
	}
	c.good = c.whole > 0
	c.exact = c.good
	return c
}

// weigh returns the evidence that one frame provides, and whether the frame is plausible at all. data is the
// unmasked start of its payload.
func (h *header) weigh(data []byte, inner *parsers.Protocol) (weight int, fits bool) {
	switch {
	case h.name == Close: // a status code and a reason (5.5.1)
		return 1, len(data) == 0 || (len(data) >= 2 && data[0]>>4 == 0 && data[0] >= 3)
	case h.name.control():
		return 1, true
	case h.compressed || h.name == Continuation || len(data) == 0:
		return 0, true
	case inner != nil:
		switch inner.Probe(data) {
		case parsers.Strong:
			return strongWeight, true
		case parsers.Weak:
			return beginWeight, true
		}
		return 0, false
	case h.name == Text && h.fin:
		return min(len(data)/2, maxTextWeight), text(data, len(data) < h.len)
	}
	return 0, true
}

// text reports whether b is UTF-8 without control characters other than tabs and line endings. If cut is true, b
// may end in the middle of a character.
func text(b []byte, cut bool) bool {
	for len(b) > 0 {
		c, n := utf8.DecodeRune(b)
		if c == utf8.RuneError && n == 1 {
			return cut && !utf8.FullRune(b)
		}
		if c < ' ' && c != '\n' && c != '\r' && c != '\t' {
			return false
		}
		b = b[n:]
	}
	return true
}
