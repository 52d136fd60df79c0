package nats

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxGuess is the largest message that probing and resynchronisation accept. It limits the damage of a false
	// match, which would swallow that many bytes as its body.
	maxGuess = 1 << 20

	// maxChain is the number of consecutive messages that are checked. Any further bytes are assumed to be valid.
	maxChain = 16

	// resyncBudget limits the candidate messages that one Scan examines to find a boundary. A candidate costs one
	// extra unit for every 1<<costShift bytes of its control line.
	resyncBudget = 256
	costShift    = 7

	// These are the minimum weights of evidence for accepting a message boundary in the middle of a segment, and
	// for recognising the protocol on any port.
	insideWeight = 8
	strongWeight = 10

	exactWeight   = 4  // added if the last message ends exactly at the end of the segment
	payloadWeight = 10 // added for a payload that ends where its control line says
	helloWeight   = 16 // added for an INFO or CONNECT with typical JSON fields
	fieldsWeight  = 5  // added for a control line with a subject
	genericWeight = 1  // added at most once, for a message that other protocols also have
)

// Probe rates how well the start of payload fits NATS; see parsers.Protocol.
func Probe(payload []byte) parsers.Confidence {
	budget := maxChain
	c := weigh(payload, &budget)
	switch {
	case !c.good:
		return parsers.None
	case c.weight >= strongWeight && (c.exact || c.conclusive):
		return parsers.Strong
	case c.begins():
		return parsers.Weak
	}
	return parsers.None
}

// resync returns the offset of the first message boundary in p, or len(p) if there is none. begin is true if p
// starts a segment, where messages usually start. Other positions must follow a line feed, and need more evidence.
func resync(p []byte, begin bool, budget *int) int {
	for i := 0; i < len(p); {
		if (i > 0 || begin) && likely(p[i:]) {
			if *budget <= 0 {
				break
			}
			c := weigh(p[i:], budget)
			atStart := i == 0 && c.begins()
			convincing := c.weight >= insideWeight && (c.exact || c.conclusive)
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

// likely is a cheap filter that reports whether p can start with a NATS verb.
func likely(p []byte) bool {
	_, _, bad := verb(p)
	return bad != faultVerb
}

// A chain is the result of trying to parse bytes as consecutive messages.
type chain struct {
	good       bool // no invalid message was found
	exact      bool // the last message ends exactly at the end of the input
	cut        bool // the input ends inside the last control line
	conclusive bool // some message is unlikely to occur in another protocol
	whole      int  // the number of complete messages
	weight     int  // the total evidence for the protocol
}

// begins reports whether there is enough evidence for a position where a message is expected, such as the start of
// a segment.
func (c *chain) begins() bool { return c.exact || c.cut || c.weight >= fieldsWeight }

func weigh(b []byte, budget *int) (c chain) {
	generic := false
	for len(b) > 0 && c.whole < maxChain {
		if *budget <= 0 {
			c.good = c.whole > 0
			return c
		}
		*budget--
		var hdr header
		switch parseHeader(b, &hdr) {
		case ok:
		case short:
			*budget -= len(b) >> costShift
			c.cut = true
			c.good = true
			return c
		default:
			return chain{}
		}
		*budget -= hdr.line >> costShift
		if hdr.size > maxGuess {
			return chain{}
		}
		whole := hdr.size > 0 && hdr.size <= len(b)
		switch {
		case hdr.name == INFO || hdr.name == CONNECT:
			if hello(b[hdr.body:min(len(b), hdr.body+maxHeader)]) {
				c.weight += helloWeight
				c.conclusive = true
			}
		case whole && hdr.size > hdr.line:
			c.weight += payloadWeight
			c.conclusive = true
		case hdr.subject > 0:
			c.weight += fieldsWeight
		case !generic:
			c.weight += genericWeight
			generic = true
		}
		if !whole {
			c.good = true
			return c
		}
		c.whole++
		b = b[hdr.size:]
	}
	c.good = c.whole > 0
	c.exact = c.good && len(b) == 0
	if c.exact {
		c.weight += exactWeight
	}
	return c
}

// hello reports whether b contains a JSON field that is typical of INFO or CONNECT.
func hello(b []byte) bool {
	for _, field := range [...]string{`"server_id"`, `"verbose"`, `"pedantic"`, `"max_payload"`} {
		if bytes.Contains(b, []byte(field)) {
			return true
		}
	}
	return false
}
