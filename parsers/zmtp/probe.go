package zmtp

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxGuess is the largest frame that probing and resynchronisation accept. It limits the damage of a false
	// match, which would swallow that many bytes as its body.
	maxGuess = 1 << 20

	// maxChain and maxFrames limit the consecutive messages and frames that are checked. Any messages after
	// maxChain are assumed to be valid.
	maxChain  = 16
	maxFrames = 64

	// resyncBudget limits the candidate frames that one Scan examines to find a boundary. A candidate costs one
	// extra unit for every 1<<costShift bytes of its topic.
	resyncBudget = 512
	costShift    = 6

	// These are the minimum weights of evidence for accepting a message boundary at the start of a segment, and in
	// the middle of one.
	beginWeight  = 3
	insideWeight = 11

	commandWeight = 16 // added for a known command
	nameWeight    = 3  // added for an unknown command with a valid name
	topicWeight   = 3  // added for a printable topic, plus one for each of its bytes, up to eight
)

// Probe rates how well the start of payload fits ZMTP; see parsers.Protocol. Only a greeting or a command that is
// unique to ZMTP is Strong, because the framing of ordinary messages is just a few small numbers.
func Probe(payload []byte) parsers.Confidence {
	budget := maxFrames
	c := weigh(payload, false, &budget)
	switch {
	case !c.good:
		return parsers.None
	case c.conclusive:
		return parsers.Strong
	case c.begins():
		return parsers.Weak
	}
	return parsers.None
}

// resync returns the offset of the first message boundary in p, or len(p) if there is none. begin is true if p
// starts a segment. Messages usually start there, so other positions need more evidence.
func resync(p []byte, subscriber, begin bool, budget *int) int {
	for i := range p {
		if p[i] > flagCommand|flagLong && p[i] != 0xff {
			continue
		}
		if *budget <= 0 {
			break
		}
		c := weigh(p[i:], subscriber, budget)
		atStart := begin && i == 0 && c.begins()
		convincing := c.conclusive || (c.weight >= insideWeight && c.exact)
		if c.good && (atStart || convincing) {
			return i
		}
	}
	return len(p)
}

// A chain is the result of trying to parse bytes as consecutive messages.
type chain struct {
	good       bool // no invalid message was found
	exact      bool // the last message ends exactly at the end of the input
	conclusive bool // the first message cannot be mistaken for another protocol
	whole      int  // the number of complete messages
	weight     int  // the total evidence for the protocol
}

// begins reports whether there is enough evidence for a position where a message is expected, such as the start of
// a segment.
func (c *chain) begins() bool { return c.exact || c.weight >= beginWeight }

func weigh(b []byte, subscriber bool, budget *int) (c chain) {
	for len(b) > 0 && c.whole < maxChain {
		if *budget <= 0 {
			c.good = c.whole > 0
			return c
		}
		*budget--
		var hdr header
		bad := parseHeader(b, subscriber, &hdr)
		switch {
		case bad != ok && bad != short, hdr.size > maxGuess+maxFrameHeader:
			return chain{}
		case hdr.name == Greeting:
			c.greeting(b)
			return c
		case bad == short:
			c.good = c.whole > 0
			if hdr.more && c.topic(b[hdr.topic:]) {
				c.good = true
			}
			return c
		}
		*budget -= hdr.topicLen >> costShift
		if !c.first(b, &hdr) {
			return chain{}
		}
		n, bad := message(b, &hdr, budget)
		switch {
		case bad == short:
			c.good = true
			return c
		case bad != ok:
			return chain{}
		}
		c.whole++
		b = b[n:]
	}
	c.good = c.whole > 0
	c.exact = c.good && len(b) == 0
	return c
}

// first adds the evidence of a message's first frame, and reports whether the frame is plausible.
func (c *chain) first(b []byte, hdr *header) bool {
	switch {
	case hdr.name > Command: // a known command, or a 3.0 subscription
		c.weight += commandWeight
		if c.whole == 0 {
			metadata := b[min(len(b), hdr.body):min(len(b), hdr.size, hdr.body+maxLook)]
			c.conclusive = b[0]&flagCommand != 0 && (hdr.name == Subscribe || hdr.name == Cancel ||
				(hdr.name == Ready && bytes.HasPrefix(metadata, []byte("\x0bSocket-Type"))))
		}
	case hdr.name == Command:
		c.weight += nameWeight
	case !hdr.more:
		return hdr.size > hdr.body // Reject empty messages, or a run of zero bytes would match.
	case hdr.topicLen > 0:
		c.topic(b[hdr.topic:min(len(b), hdr.topic+hdr.topicLen)])
	}
	return true
}

// topic reports whether b is printable, and if so adds it to the evidence.
func (c *chain) topic(b []byte) bool {
	if !text(b) {
		return false
	}
	c.weight += topicWeight + min(len(b), 8)
	return true
}

// greeting rates a greeting. It expects the signature's padding to be mostly zero, because libzmq puts a small
// number there.
func (c *chain) greeting(b []byte) {
	c.weight = commandWeight
	c.good = len(b) > 1 && bytes.Count(b[1:min(len(b), 7)], []byte{0}) == min(len(b)-1, 6)
	c.conclusive = c.good && len(b) >= signatureSize
	c.exact = len(b) == greetingSize
}

// message returns the size of the message at the start of b, including all its frames. It returns short if b ends
// inside the message.
func message(b []byte, hdr *header, budget *int) (n int, bad fault) {
	n = hdr.size
	for more := hdr.more; more; {
		if n >= len(b) {
			return n, short
		}
		h, bad := parseFrame(b[n:])
		if bad != ok {
			return n, bad
		}
		*budget--
		if *budget < 0 || h.size > maxGuess {
			return n, faultSize
		}
		n += h.head + h.size
		more = h.continues(false)
	}
	if n > len(b) {
		return n, short
	}
	return n, ok
}

// text reports whether b is not empty and has no control characters.
func text(b []byte) bool {
	for _, c := range b {
		if c < ' ' || c == 0x7f {
			return false
		}
	}
	return len(b) > 0
}
