package kafka

import (
	"encoding/binary"

	"sheaf/parsers"
)

const (
	// maxGuess is the largest message that probing and resynchronisation accept. It limits the damage of a false
	// match, which would swallow that many bytes as its body.
	maxGuess = 16 << 20

	// maxChain is the number of consecutive messages that are checked. Any further bytes are assumed to be valid.
	maxChain = 16

	// resyncBudget limits the candidate messages that one Scan examines to find a boundary.
	resyncBudget = 256

	// maxAhead is how far the correlation ID may plausibly advance during a loss.
	maxAhead = 1000

	// These are the minimum weights of evidence for accepting a request in the middle of a segment, and for
	// recognising Kafka on any port. A request's weight is the length of its client ID plus that of its topic
	// name.
	insideWeight = 6
	strongWeight = 4
)

// Probe rates how well the start of payload fits Kafka; see parsers.Protocol. Strong needs requests that contain
// text and end exactly with the payload. One of them must also match its API's schema, because other protocols,
// such as RabbitMQ streams, have a similar header. Responses are never Strong, because their header is only a size
// and a number.
func Probe(payload []byte) parsers.Confidence {
	budget := maxChain
	c := weigh(payload, unknown, &budget)
	switch {
	case !c.good:
		return parsers.None
	case c.side == requests && c.exact && c.typical && c.weight >= strongWeight:
		return parsers.Strong
	case c.exact || (c.side == requests && c.weight > 0):
		return parsers.Weak
	}
	return parsers.None
}

// resync returns the offset of the first message boundary in p, or len(p) if there is none. begin is true if p
// starts a segment, where messages usually start. At other positions, only requests are found. last is the most
// recent correlation ID.
func resync(p []byte, s side, last uint32, begin bool, budget *int) int {
	if begin {
		switch c := weigh(p, s, budget); {
		case !c.good:
		case c.exact, c.side == requests && c.weight > 0:
			return 0
		case s == responses && len(p) >= responseHeaderLen && binary.BigEndian.Uint32(p[sizeLen:])-last-1 < maxAhead:
			return 0
		}
	}
	if s == responses {
		return len(p)
	}
	for i := 1; i+requestHeaderLen <= len(p) && *budget > 0; i++ {
		// As a cheap filter, require a plausible size, API key and version.
		if p[i] != 0 || p[i+4] != 0 || p[i+6] != 0 || p[i+5] > maxAPI || p[i+7] > maxVersion {
			continue
		}
		if c := weigh(p[i:], requests, budget); c.good && c.weight >= insideWeight {
			return i
		}
	}
	return len(p)
}

// A chain is the result of trying to parse bytes as consecutive messages.
type chain struct {
	good    bool // no invalid message was found
	exact   bool // the last message ends exactly at the end of the input
	typical bool // some request matches the schema of a common API
	side    side
	whole   int // the number of complete messages
	weight  int // the total evidence for the protocol
}

func weigh(b []byte, s side, budget *int) (c chain) {
	c.side = s
	for len(b) > 0 && c.whole < maxChain && *budget > 0 {
		*budget--
		var hdr header
		bad := parseHeader(b, c.side, &hdr)
		switch {
		case bad != ok && bad != short, hdr.size > maxGuess:
			return chain{}
		case bad == short:
			c.good = c.whole > 0
			return c
		}
		c.side = hdr.side
		c.weight += hdr.client.len
		if hdr.version < firstTopicIDVersion {
			c.weight += hdr.topic.len
		}
		c.good = true
		if hdr.size > len(b) {
			return c
		}
		c.typical = c.typical || (c.side == requests && hdr.typical(b[:hdr.size]))
		c.whole++
		b = b[hdr.size:]
	}
	c.exact = c.good && len(b) == 0
	return c
}

// typical reports whether a complete request is of a common API and matches its schema, either to the end or as
// far as a topic or member ID.
func (hdr *header) typical(b []byte) bool {
	r := reader{b: b, at: hdr.body, size: hdr.size}
	switch hdr.name {
	case Produce:
		return hdr.topic.len > 0
	case Fetch:
		return hdr.topic.len > 0 || hdr.session > 0
	case apiVersions:
		return r.software(hdr.version)
	case metadata:
		return r.topics(hdr.version)
	case joinGroup:
		times := 4
		if hdr.version >= 1 {
			times = 8
		}
		return r.member(hdr.version >= 6, times) &&
			(hdr.version < 5 || r.instance(hdr.version >= 6)) &&
			r.text(hdr.version >= 6)
	case heartbeat, syncGroup:
		return r.member(hdr.version >= 4, 4)
	}
	return false
}

// member reports whether the next fields are a group ID, non-negative int32 values that take numbers bytes in
// total, and a member ID. The member ID is empty for a new member.
func (r *reader) member(compact bool, numbers int) bool {
	if compact {
		r.tags()
	}
	if !r.text(compact) {
		return false
	}
	for range numbers / 4 {
		if r.u32() >= 1<<31 {
			return false
		}
	}
	return r.instance(compact)
}

// instance reads a string, which may be empty or null, and reports whether it is valid.
func (r *reader) instance(compact bool) bool {
	_, bad := r.string(r.length(compact))
	return bad == ok
}

// text reads a string and reports whether it is valid and not empty.
func (r *reader) text(compact bool) bool {
	p, bad := r.string(r.length(compact))
	return bad == ok && p.len > 0
}

// software reports whether the rest of the request is a valid ApiVersions body. That is the client's software name
// and version, or nothing before version 3.
func (r *reader) software(version uint16) bool {
	if version >= 3 {
		r.tags()
		program := r.text(true)
		release := r.text(true)
		if !program || !release {
			return false
		}
		r.tags()
	}
	return r.bad == ok && r.at == r.size
}

// topics reports whether the rest of the request is a plausible Metadata body: either an array whose first topic
// has a valid name, or an empty array followed by only a few flags.
func (r *reader) topics(version uint16) bool {
	const (
		compactFrom  = 9
		numberedFrom = 10
		flags        = 4 // the most bytes of flags and tagged fields
	)
	compact := version >= compactFrom
	if compact {
		r.tags()
	}
	if r.count(compact) == 0 {
		return r.bad == ok && r.size-r.at <= flags
	}
	if version >= numberedFrom {
		r.skip(topicID)
	}
	_, bad := r.topic(compact)
	return bad == ok
}
