package mqtt

import "sheaf/parsers"

const (
	// maxGuess is the largest message that probing and resynchronisation accept. It limits the damage of a false
	// match, which would swallow that many bytes as its body.
	maxGuess = 256 << 10

	// maxChain is the number of consecutive messages that are checked. Any further bytes are assumed to be valid.
	maxChain = 16

	// resyncBudget limits the candidate messages that one Scan examines to find a boundary. A candidate costs one
	// extra unit for every 1<<costShift bytes examined.
	resyncBudget = 512
	costShift    = 6

	// These are the minimum weights of evidence for accepting a message boundary in the middle of a segment, and
	// for recognising the protocol on any port.
	insideWeight = 8
	strongWeight = 10

	exactWeight   = 4 // added if the last message ends exactly at the end of the segment
	publishWeight = 3 // added per PUBLISH, plus one for each topic byte, up to eight
	connectWeight = 16
	connackWeight = 8
	// A CONNACK without properties has only four or five bytes, which PCEP and other protocols also send. It
	// weighs less, so that on its own it is accepted only on an MQTT port.
	bareWeight = 5
	bareSize   = 5
)

// Probe rates how well the start of payload fits MQTT; see parsers.Protocol.
func Probe(payload []byte) parsers.Confidence {
	budget := maxChain
	c := weigh(payload, 0, &budget)
	switch {
	case !c.good:
		return parsers.None
	case c.connect || (c.exact && c.weight >= strongWeight):
		return parsers.Strong
	case c.begins():
		return parsers.Weak
	}
	return parsers.None
}

// resync returns the offset of the first message boundary in p, or len(p) if there is none. begin is true if p
// starts a segment. Messages usually start there, so other positions need more evidence.
func resync(p []byte, version uint8, begin bool, budget *int) int {
	for i := range p {
		if !firstByte[p[i]] || !likely(p[i:]) {
			continue
		}
		if *budget <= 0 {
			break
		}
		c := weigh(p[i:], version, budget)
		atStart := begin && i == 0 && c.begins()
		convincing := c.weight >= insideWeight && (c.exact || c.whole > 1)
		if c.good && (atStart || convincing) {
			return i
		}
	}
	return len(p)
}

// likely is a cheap filter that rejects most text and digits that resemble a PUBLISH. If the remaining length fits
// in one byte, the high byte of the topic length must be 0.
func likely(p []byte) bool {
	return Name(p[0]>>4) != PUBLISH || len(p) < 3 || p[1] >= 0x80 || p[2] == 0
}

// A chain is the result of trying to parse bytes as consecutive messages.
type chain struct {
	good    bool // no invalid message was found
	exact   bool // the last message ends with the input, or maxChain messages are valid
	cut     bool // the input ends inside the last message's header
	connect bool // the first message is a CONNECT
	whole   int  // the number of complete messages
	weight  int  // the total evidence for the protocol
}

// begins reports whether there is enough evidence for a position where a message is expected, such as the start of
// a segment.
func (c *chain) begins() bool { return c.exact || c.cut || c.weight >= publishWeight }

func weigh(b []byte, version uint8, budget *int) (c chain) {
	for len(b) > 0 && c.whole < maxChain {
		if *budget <= 0 {
			c.good = c.whole > 0
			return c
		}
		*budget--
		var hdr header
		switch parseHeader(b, version, &hdr) {
		case ok:
		case short:
			c.cut = true
			c.good = true
			return c
		default:
			return chain{}
		}
		if hdr.version != 0 {
			version = hdr.version
		}
		if hdr.size > maxGuess || (hdr.name == PUBLISH && hdr.qos() == 0 && hdr.flags&8 != 0) { // [MQTT-3.3.1-2]
			return chain{}
		}
		whole := hdr.size <= len(b)
		if hdr.name == PUBLISH {
			*budget -= hdr.topicLen >> costShift
		} else if whole {
			*budget -= hdr.size >> costShift
		}
		if whole && !wellFormed(b[:hdr.size], version, &hdr) {
			return chain{}
		}
		switch hdr.name {
		case CONNECT:
			c.weight += connectWeight
			c.connect = c.connect || c.whole == 0
		case CONNACK:
			switch {
			case c.whole > 0: // A CONNACK is evidence only as the server's first message.
			case hdr.size > bareSize:
				c.weight += connackWeight
			default:
				c.weight += bareWeight
			}
		case PUBLISH:
			if !plausible(b[hdr.topicAt:min(hdr.topicAt+hdr.topicLen, len(b))]) {
				return chain{}
			}
			c.weight += publishWeight + min(hdr.topicLen, 8)
		case SUBSCRIBE, UNSUBSCRIBE:
			if whole { // Its topic filters have been validated.
				c.weight += publishWeight + min(hdr.size-hdr.body, 8)
			}
		case PUBACK, PUBREC, PUBREL, PUBCOMP, SUBACK, UNSUBACK:
			c.weight++
		}
		if !whole {
			c.good = true
			return c
		}
		c.whole++
		b = b[hdr.size:]
	}
	c.good = c.whole > 0
	c.exact = c.good
	c.weight += exactWeight
	return c
}

// wellFormed reports whether a complete message parses without error.
func wellFormed(message []byte, version uint8, hdr *header) bool {
	r := reader{b: message, at: hdr.fixed, quiet: true}
	r.message(hdr, version)
	return r.bad == ok
}

// plausible reports whether topic looks like a real topic name, which has no control characters or wildcards.
func plausible(topic []byte) bool {
	for _, c := range topic {
		if c < ' ' || c == 0x7f || c == '+' || c == '#' {
			return false
		}
	}
	return true
}
