package nats

import (
	"bytes"

	"sheaf/parsers"
)

const (
	// maxHeader is the longest accepted control line with fields, and so the most that parseHeader needs.
	maxHeader = 1024
	// maxPayload is the largest payload that a server can be configured to allow.
	maxPayload = 64 << 20
	// maxArgs is how many fields an operation has at most.
	maxArgs = 5
)

// An arg is the position of one field of a control line.
type arg struct{ off, len int32 }

func (a arg) of(b []byte) []byte { return b[a.off : a.off+a.len] }

// A header holds the parsed control line of a message. Offsets are from the message's first byte.
type header struct {
	name    Name
	size    int // bytes of the whole message; 0 for an INFO, CONNECT or -ERR whose line is incomplete
	line    int // bytes of the control line, including its line ending; 0 if it is incomplete
	body    int // offset of what follows the control line and headers
	headers int // bytes of the NATS/1.0 header block

	args                [1 + maxArgs]arg // the fields, from index 1; args[0] stays empty and stands for an absent field
	subject, sid, reply uint8            // indexes into args
}

// field returns the bytes of args[i].
func (hdr *header) field(b []byte, i uint8) []byte { return hdr.args[i].of(b) }

// parseHeader parses a message's control line into hdr, which must be zero. It returns short if it needs more
// bytes; maxHeader bytes or the whole message are always enough. Further bytes matter in only one way: the start
// of the header block and the payload's final CR LF are validated if b contains them.
func parseHeader(b []byte, hdr *header) fault {
	name, n, bad := verb(b)
	hdr.name = name
	hdr.body = n
	if bad != ok {
		return bad
	}
	switch name {
	case PING, PONG, OK:
		return hdr.bare(b, n)
	case INFO, CONNECT, ERR:
		return hdr.unbounded(b, n)
	}
	line := b[:min(len(b), maxHeader)]
	count, end, bad := hdr.split(line, n)
	if bad != ok {
		end = bytes.IndexByte(line, '\n')
	}
	if end < 0 {
		switch {
		case !printable(line[n:]):
			return faultLine
		case len(b) >= maxHeader:
			return faultLong
		}
		return short
	}
	hdr.line = end + 1
	hdr.size = hdr.line
	hdr.body = hdr.line
	if bad != ok {
		return bad
	}
	return hdr.operation(b, count)
}

// split finds the fields of a control line, after the verb of n bytes. It returns their number and the offset of
// the final line feed.
func (hdr *header) split(line []byte, n int) (count uint8, end int, bad fault) {
	for at := n; at < len(line); {
		switch c := line[at]; {
		case c > ' ':
			if at == n {
				return 0, 0, faultVerb
			}
			if count == maxArgs {
				return 0, 0, faultFields
			}
			count++
			a := &hdr.args[count]
			from := at
			at = parsers.LowEnd(line, at, ' '+1)
			a.off = int32(from)
			a.len = int32(at - from)
		case blank(c):
			at++
		case c == '\n':
			return count, at, ok
		case c == '\r' && at+1 < len(line) && line[at+1] == '\n':
			return count, at + 1, ok
		case at == n:
			return 0, 0, faultVerb
		default:
			return 0, 0, faultLine
		}
	}
	return 0, 0, short
}

// operation interprets the fields of a control line according to its verb.
func (hdr *header) operation(b []byte, count uint8) fault {
	least, most := uint8(1), uint8(2) // UNSUB sid [max]
	switch hdr.name {
	case PUB, SUB: // subject [reply] bytes; subject [queue] sid
		least, most = 2, 3
	case HPUB, MSG: // subject [reply] header total; subject sid [reply] bytes
		least, most = 3, 4
	case HMSG: // subject sid [reply] header total
		least, most = 4, 5
	}
	if count < least || count > most {
		return faultFields
	}
	switch hdr.name {
	case UNSUB:
		hdr.sid = 1
		if count == 2 {
			if _, good := parsers.Decimal(hdr.field(b, 2)); !good {
				return faultNumber
			}
		}
		return ok
	case SUB:
		hdr.subject = 1
		hdr.sid = count
		return ok
	}

	headers := hdr.name == HPUB || hdr.name == HMSG
	hdr.subject = 1
	if hdr.name == MSG || hdr.name == HMSG {
		hdr.sid = 2
	}
	if count == most {
		hdr.reply = least
		if headers {
			hdr.reply--
		}
	}
	total, good := parsers.Decimal(hdr.field(b, count))
	if !good {
		return faultNumber
	}
	if total > maxPayload {
		return faultSize
	}
	if headers {
		hdr.headers, good = parsers.Decimal(hdr.field(b, count-1))
		if !good {
			return faultNumber
		}
		if hdr.headers > total {
			return faultHeaders
		}
		const magic = "NATS/"
		if have := b[hdr.line:min(len(b), hdr.line+min(hdr.headers, len(magic)))]; string(have) != magic[:len(have)] {
			return faultHeaders
		}
	}
	hdr.size = hdr.line + total + 2
	hdr.body = hdr.line + hdr.headers
	if len(b) >= hdr.size && (b[hdr.size-2] != '\r' || b[hdr.size-1] != '\n') {
		return faultEnd
	}
	return ok
}

// bare reads an operation that has no fields.
func (hdr *header) bare(b []byte, n int) fault {
	const most = 16 // the most bytes after the verb, including blanks and the line ending
	for i := n; i < min(len(b), n+most); i++ {
		switch {
		case b[i] == '\n':
			hdr.size = i + 1
			hdr.line = i + 1
			hdr.body = i + 1
			return ok
		case b[i] != '\r' && !blank(b[i]):
			return faultVerb
		}
	}
	if len(b) >= n+most {
		return faultLine
	}
	return short
}

// unbounded reads INFO, CONNECT or -ERR. Their lines may have any length, so b need not contain the end.
func (hdr *header) unbounded(b []byte, n int) fault {
	at := n
	for at < len(b) && at < maxHeader && blank(b[at]) {
		at++
	}
	switch {
	case at == len(b) && at < maxHeader:
		return short
	case at == n || at == maxHeader:
		return faultVerb
	case b[at] < ' ' || (hdr.name != ERR && b[at] != '{'):
		return faultLine
	}
	hdr.body = at
	if end := bytes.IndexByte(b[at:], '\n'); end >= 0 {
		hdr.size = at + end + 1
		hdr.line = hdr.size
	}
	return ok
}

// verb returns the operation at the start of b and its length. Operations may be written in any case.
func verb(b []byte) (Name, int, fault) {
	if len(b) == 0 {
		return 0, 0, short
	}
	if len(b) >= 4 { // the fast path for the common verbs in upper case
		switch string(b[:4]) {
		case "MSG ":
			return MSG, 3, ok
		case "PUB ":
			return PUB, 3, ok
		case "HMSG":
			return HMSG, 4, ok
		case "HPUB":
			return HPUB, 4, ok
		case "PING":
			return PING, 4, ok
		case "PONG":
			return PONG, 4, ok
		}
	}
	var name Name
	second := byte(0)
	if len(b) > 1 {
		second = b[1] | 0x20
	}
	switch b[0] | 0x20 {
	case 'm':
		name = MSG
	case 'p':
		switch second {
		case 'u':
			name = PUB
		case 'i':
			name = PING
		case 'o':
			name = PONG
		}
	case 'h':
		switch second {
		case 'm':
			name = HMSG
		case 'p':
			name = HPUB
		}
	case 's':
		name = SUB
	case 'u':
		name = UNSUB
	case 'i':
		name = INFO
	case 'c':
		name = CONNECT
	case '+' | 0x20:
		name = OK
	case '-' | 0x20:
		name = ERR
	default:
		return 0, 0, faultVerb
	}
	if name == 0 {
		if len(b) == 1 {
			return 0, 0, short
		}
		return 0, 0, faultVerb
	}
	word := names[name]
	for i := range min(len(word), len(b)) {
		c := b[i]
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if c != word[i] {
			return 0, 0, faultVerb
		}
	}
	if len(b) < len(word) {
		return name, 0, short
	}
	return name, len(word), ok
}

func blank(c byte) bool { return c == ' ' || c == '\t' }

// printable reports whether b can be an incomplete control line. It may end with the CR of a CR LF.
func printable(b []byte) bool {
	for i, c := range b {
		if c < ' ' && c != '\t' && !(c == '\r' && i == len(b)-1) {
			return false
		}
	}
	return true
}
