package resp

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxGuess is the largest string that probing and resynchronisation accept. It limits the damage of a false
	// match, which would swallow that many bytes.
	maxGuess = 4 << 20

	// maxChain is the number of consecutive messages that are checked. Any further bytes are assumed to be valid.
	maxChain = 16

	// resyncBudget limits the candidate messages that one Scan examines to find a boundary. A candidate costs one
	// extra unit for every 1<<costShift bytes.
	resyncBudget = 256
	costShift    = 8

	strongWeight  = 10 // the minimum evidence for recognising RESP on any port
	exactWeight   = 4  // added if the last message ends exactly at the end of the segment
	namedWeight   = 10 // added for a command or push with correctly terminated strings
	genericWeight = 2  // added at most once, for a message that other protocols also have
	stringLength  = 8  // a correctly terminated string of this length is extra evidence
)

// Probe rates how well the start of payload fits RESP; see parsers.Protocol.
func Probe(payload []byte) parsers.Confidence {
	budget := maxChain
	c := weigh(payload, unknown, &budget)
	switch {
	case !c.good || !c.begins():
		return parsers.None
	case c.weight >= strongWeight && (c.exact || c.validStrings >= 3):
		return parsers.Strong
	}
	return parsers.Weak
}

// resync returns the offset of the first message boundary in p, or len(p) if there is none. begin is true if p
// starts a segment, where messages usually start. At other positions only commands and pushes are accepted,
// because the elements of a large reply also look like messages.
func resync(p []byte, from side, begin bool, budget *int) int {
	for i := 0; i < len(p); {
		first := begin && i == 0
		startsArray := i+1 < len(p) && (p[i] == '*' || p[i] == '>') && p[i+1]-'0' <= 9
		if first || (i > 0 && startsArray) {
			if *budget <= 0 {
				break
			}
			c := weigh(p[i:], from, budget)
			atStart := first && c.begins()
			convincing := c.named && (c.exact || c.validStrings >= 2)
			if c.good && (atStart || convincing) {
				return i
			}
		}
		n := bytes.IndexByte(p[i:], '\n')
		if n < 0 {
			break
		}
		i += n + 1
	}
	return len(p)
}

// A chain is the result of trying to parse bytes as consecutive messages.
type chain struct {
	good         bool // no invalid message was found
	exact        bool // the last message ends exactly at the end of the input
	cut          bool // the input ends inside the last message
	named        bool // the first message is an array command, a push or a stream reply
	first        bool // the first message is an aggregate, or +OK
	whole        int  // the number of complete messages
	validStrings int  // bulk strings whose CR LF is where their length says
	weight       int  // the total evidence for the protocol
}

// begins reports whether there is enough evidence for a position where a message is expected, such as the start of
// a segment. Many small values in a row are more likely to be the elements of one large reply.
func (c *chain) begins() bool { return c.exact || (c.cut && c.whole < maxChain) || c.first }

func weigh(b []byte, from side, budget *int) (c chain) {
	generic := false
	strings := 0
	for len(b) > 0 && c.whole < maxChain {
		if *budget <= 0 {
			c.good = c.whole > 0
			return c
		}
		*budget--
		var hdr header
		bad := parseHeader(b, from, &hdr)
		if bad != ok && bad != short {
			return chain{}
		}
		var w walker
		n, done, walkFault := w.start(b, &hdr)
		if walkFault != ok || w.skip > maxGuess {
			return chain{}
		}
		*budget -= n >> costShift
		if bad == short {
			c.cut = true
			c.good = true
			return c
		}
		from = hdr.side
		c.validStrings += w.validStrings
		named := (!hdr.inline && (hdr.side == client || (hdr.name >= Msg && hdr.name <= Push))) || hdr.name == Stream
		if c.whole == 0 {
			c.named = named
			c.first = b[0] == '*' || b[0] == '>' || b[0] == '%' || hdr.name == OK
		}
		switch {
		case named && w.validStrings > 0:
			c.weight += namedWeight
		case w.validStrings > 0 && strings < 4:
			strings += w.validStrings
			c.weight += 2 + min(w.validStrings, 4)
			if hdr.name == Bulk && n-hdr.body-2 >= stringLength {
				c.weight += 4
			}
		case !generic && w.validStrings == 0:
			c.weight += genericWeight
			generic = true
		}
		if hdr.inline && !inlineText(b[:n]) {
			return chain{}
		}
		if !done {
			c.cut = true
			c.good = true
			return c
		}
		c.whole++
		b = b[n:]
	}
	c.good = c.whole > 0
	c.exact = c.good && len(b) == 0
	if c.exact {
		c.weight += exactWeight
	}
	return c
}

// inlineText reports whether a line is printable and is not an HTTP request line.
func inlineText(b []byte) bool {
	for _, c := range b {
		if c < ' ' && c != '\t' && c != '\r' && c != '\n' {
			return false
		}
	}
	return !bytes.Contains(b, []byte(" HTTP/1."))
}
