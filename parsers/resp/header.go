package resp

import (
	"bytes"

	"sheaf/parsers"
)

// maxHeader is the number of bytes at the start of a message that parseHeader examines.
const maxHeader = 512

// A header describes the start of a message. Offsets are from the message's first byte.
type header struct {
	name     Name
	inline   bool
	topic    int // offset of the topic, or 0
	topicLen int
	body     int // offset of what follows the topic
	side     side
	hole     hole

	// to is the offset up to which the elements have been validated, or 0. The search for the end of the message
	// continues from there.
	to           int
	left         int // elements that remain after offset to
	validStrings int
}

// A hole is the position, encoding and predicting counter of a message's per-flow field. len is 0 if the message
// has none.
type hole struct {
	off           int
	len           uint8
	kind          parsers.HoleKind
	counter, step uint8
}

// parseHeader parses the start of a message into hdr, which must be zero. It returns short if it needs more bytes;
// maxHeader bytes or the whole message are always enough. Further bytes never change the result. from is the
// flow's sender, if known.
func parseHeader(b []byte, from side, hdr *header) fault {
	if len(b) == 0 {
		return short
	}
	hdr.side = server
	switch b[0] {
	case '*', '>', '%':
		return hdr.aggregate(b, from)
	case '+':
		hdr.body = 1
		const longest = len("+PONG\r\n")
		switch line := b[:min(len(b), longest)]; {
		case bytes.IndexByte(line, '\n') < 0 && len(line) < longest:
			return short
		case bytes.HasPrefix(line, []byte("+OK\r\n")):
			hdr.name = OK
		case string(line) == "+PONG\r\n":
			hdr.name = Pong
		default:
			hdr.name = Status
		}
		return ok
	}
	hdr.name = replyName(b[0])
	if hdr.name == 0 {
		return hdr.line(b, from)
	}
	h, n, bad := element(b)
	if bad != ok {
		return bad
	}
	hdr.body = n
	if h.kind == kindScalar {
		hdr.body = 1
	}
	return ok
}

// replyName returns the message type for a RESP type byte. It returns 0 for types that need further parsing, and
// for inline commands.
func replyName(c byte) Name {
	switch c {
	case '-', '!':
		return Failed
	case ':':
		return Integer
	case '$':
		return Bulk
	case '_':
		return Null
	case '#':
		return Boolean
	case ',':
		return Double
	case '(':
		return BigNumber
	case '=':
		return Verbatim
	case '~':
		return Set
	case '|':
		return Attribute
	}
	return 0
}

// aggregate reads an array, a push or a map as far as its topic.
func (hdr *header) aggregate(b []byte, from side) fault {
	h, at, bad := element(b)
	if bad != ok {
		return bad
	}
	hdr.body = at
	switch b[0] {
	case '%':
		hdr.name = Map
		return hdr.stream(b, at, h.n, false)
	case '>':
		hdr.name = Push
	default:
		hdr.name = Array
	}
	if h.n < 1 || h.kind == kindScalar {
		if b[0] == '*' {
			hdr.side = from // both sides send empty arrays
		}
		return ok
	}
	if at == len(b) {
		return short
	}
	if b[at] == '*' {
		return hdr.stream(b, at, h.n, true)
	}
	if b[at] != '$' {
		return ok
	}
	word, next, bad := text(b, at)
	if bad != ok {
		return bad
	}
	if word.len > maxCommand {
		hdr.side = from
		return ok
	}
	if len(b) < word.off+word.len {
		return short
	}
	w := b[word.off : word.off+word.len]
	hdr.left = h.n
	if bad := hdr.validate(b, next); bad != ok {
		return bad
	}
	if b[0] == '>' || from != client {
		if name := push(w); name != 0 && h.n == name.elements() {
			return hdr.push(b, next, name)
		}
	}
	if b[0] == '>' {
		hdr.topic = word.off
		hdr.topicLen = word.len
		hdr.body = next
		return ok
	}
	if from != server {
		if h.n > 1 { // All arguments of a command are bulk strings.
			switch {
			case next >= maxHeader:
			case next >= len(b):
				return short
			case b[next] != '$':
				return ok
			}
		}
		if name := command(w); name != 0 {
			hdr.side = client
			return hdr.command(b, next, h.n, name, word)
		}
		if from == client && nameable(w) {
			hdr.side = client
			return hdr.command(b, next, h.n, COMMAND, word)
		}
	}
	hdr.side = from // This may be a reply or an unknown command, so it does not reveal the sender.
	return ok
}

// push reads a push from its second element on.
func (hdr *header) push(b []byte, at int, name Name) fault {
	hdr.name = name
	if name == Pong {
		hdr.body = at
		return ok
	}
	topic, next, bad := text(b, at)
	if bad == ok && name == PMsg { // the pattern comes first
		bad = hdr.validate(b, next)
		if bad != ok {
			return bad
		}
		topic, next, bad = text(b, next)
	}
	switch {
	case bad == short:
		return short
	case bad != ok: // The reply to an UNSUBSCRIBE without subscriptions has a null channel.
		return ok
	}
	bad = hdr.setTopic(b, topic)
	if bad != ok || hdr.topic == 0 {
		return bad
	}
	hdr.body = next
	if name > SMsg {
		return hdr.count(b, next)
	}
	bad = hdr.validate(b, next)
	if bad != ok {
		return bad
	}
	return hdr.payload(b, next)
}

// payload reads the length of the last element, which is the message's body.
func (hdr *header) payload(b []byte, at int) fault {
	s, next, bad := text(b, at)
	switch bad {
	case ok:
		hdr.body = s.off
		return hdr.validate(b, next)
	case short:
		return short
	}
	return ok
}

// validate checks the CR LF of the string that ends at next, and records the progress in hdr. It does nothing if b
// ends earlier.
func (hdr *header) validate(b []byte, next int) fault {
	if len(b) < next || hdr.left == 0 {
		return ok
	}
	if !ends(b, next) {
		return faultEnd
	}
	hdr.to = next
	hdr.left--
	hdr.validStrings++
	return ok
}

// ends reports whether the two bytes before next are CR LF.
func ends(b []byte, next int) bool { return b[next-2] == '\r' && b[next-1] == '\n' }

// count reads the number of subscriptions in a subscribe or unsubscribe confirmation.
func (hdr *header) count(b []byte, at int) fault {
	switch {
	case far(at):
		return ok
	case at >= len(b):
		return short
	case b[at] == '$': // A string here means that this is a command in lower case, not a confirmation.
		hdr.name -= Subscribed - SUBSCRIBE
		hdr.side = client
		return ok
	case b[at] != ':':
		return ok
	}
	_, n, bad := element(b[at:])
	if bad != ok {
		return bad
	}
	digits := b[at+1 : at+n-2]
	if !parsers.IsDecimal(digits) {
		return ok
	}
	step := uint8(1)
	if hdr.name >= Unsubscribed {
		step = 0
	}
	hdr.hole = hole{at + 1, uint8(len(digits)), parsers.HoleDecimal, counterSubscriptions, step}
	return ok
}

// command reads a command from its second element on. n is the total number of elements.
func (hdr *header) command(b []byte, at, n int, name Name, word extent) fault {
	hdr.name = name
	hdr.body = at
	if name.ofConnection() {
		return ok
	}
	hdr.topic = word.off
	hdr.topicLen = word.len
	switch name {
	case COMMAND:
		return ok
	case XREAD, XREADGROUP:
		return hdr.read(b, at, n)
	}
	if n < 2 {
		return ok
	}
	topic, next, bad := text(b, at)
	if bad == short {
		return short
	}
	if bad != ok {
		return ok
	}
	bad = hdr.setTopic(b, topic)
	if bad != ok || hdr.topic == 0 {
		return bad
	}
	hdr.body = next
	bad = hdr.validate(b, next)
	if bad != ok {
		return bad
	}
	if (name == PUBLISH || name == SPUBLISH) && n == 3 {
		return hdr.payload(b, next)
	}
	return ok
}

// read finds the first stream key of an XREAD or XREADGROUP, and the consumer name of the latter.
func (hdr *header) read(b []byte, at, n int) fault {
	streams := false
	for i := 1; i < n; i++ {
		arg, next, bad := text(b, at)
		if bad == short {
			return short
		}
		if bad != ok {
			return ok
		}
		if streams {
			bad = hdr.setTopic(b, arg)
			if bad == ok && hdr.topic != 0 {
				hdr.body = next
			}
			return bad
		}
		if next > maxHeader {
			return ok
		}
		if len(b) < next {
			return short
		}
		if hdr.name == XREADGROUP && i == 3 && next-2-(at+1) <= parsers.MaxHoleText {
			// The per-flow field includes the length prefix, because consumer names differ in length.
			hdr.hole = hole{at + 1, uint8(next - 2 - (at + 1)), parsers.HoleText, textConsumer, 0}
		}
		bad = hdr.validate(b, next)
		if bad != ok {
			return bad
		}
		const keyword = "STREAMS"
		streams = arg.len == len(keyword) && bytes.EqualFold(b[arg.off:arg.off+arg.len], []byte(keyword))
		at = next
	}
	return ok
}

// setTopic makes the string s the topic. It returns short until b has the part that is hashed, and clears the
// topic if that part extends beyond maxHeader.
func (hdr *header) setTopic(b []byte, s extent) fault {
	needed := min(s.len, parsers.MaxKeyEvent)
	switch {
	case s.off+needed > maxHeader:
		hdr.topic = 0
		hdr.topicLen = 0
		return ok
	case s.off+needed > len(b):
		return short
	}
	hdr.topic = s.off
	hdr.topicLen = s.len
	return ok
}
