package resp

import "bytes"

// stream checks whether an aggregate is the reply to an XREAD, and if so sets its name and topic. Such a reply has
// a stream key and an array of entries, each of which is an ID and an array of fields. pairs is true for RESP2,
// which wraps each key and its entries in a two-element array. left is the aggregate's number of elements.
func (hdr *header) stream(b []byte, at, left int, pairs bool) fault {
	if left < 1 {
		return ok
	}
	n := 0
	if pairs {
		at, n = array(b, at)
		if n != 2 {
			return hdr.shortIfCut(at)
		}
		left++
	}
	if at >= len(b) {
		return short
	}
	if b[at] != '$' {
		return ok
	}
	key, keyEnd, bad := text(b, at)
	if bad != ok {
		return bad
	}
	if keyEnd > maxHeader-maxID {
		return ok
	}
	if len(b) < keyEnd {
		return short
	}
	at, n = array(b, keyEnd)
	if n < 1 {
		return hdr.shortIfCut(at)
	}
	left += n
	at, n = array(b, at)
	if n != 2 {
		return hdr.shortIfCut(at)
	}
	if at >= len(b) {
		return short
	}
	if b[at] != '$' {
		return ok
	}
	id, next, bad := text(b, at)
	if bad != ok {
		return bad
	}
	if id.len > maxID/2 {
		return ok
	}
	if len(b) < next {
		return short
	}
	if dash := bytes.IndexByte(b[id.off:id.off+id.len], '-'); dash < 1 || b[id.off]-'0' > 9 {
		return ok
	}
	if !ends(b, keyEnd) || !ends(b, next) {
		return faultEnd
	}
	// The key and the ID have been consumed.
	hdr.to = next
	hdr.left = left - 2
	hdr.validStrings = 2
	hdr.name = Stream
	hdr.body = at
	return hdr.setTopic(b, key)
}

// maxID is enough bytes for an entry's ID, its length prefix and the array headers before it.
const maxID = 96

// shortIfCut returns short if at is negative, which is how array reports truncated input. Otherwise it returns ok.
func (hdr *header) shortIfCut(at int) fault {
	if at < 0 {
		return short
	}
	return ok
}

// array reads the array header at b[at:]. It returns the offset of the first element and the number of elements. n
// is negative if there is no array, and next is negative too if more bytes are needed.
func array(b []byte, at int) (next, n int) {
	if at >= len(b) {
		return -1, -1
	}
	if b[at] != '*' {
		return at, -1
	}
	h, size, bad := element(b[at:])
	switch {
	case bad == short:
		return -1, -1
	case bad != ok || h.kind != kindAggregate:
		return at, -1
	}
	return at + size, h.n
}

// An extent is the position of a string in the message.
type extent struct{ off, len int }

// text reads the header of the bulk string at b[at:]. It returns the string's position and the offset of the next
// element. A header that might extend beyond maxHeader is an error.
func text(b []byte, at int) (s extent, next int, bad fault) {
	switch {
	case far(at):
		return extent{}, 0, faultLength
	case at >= len(b):
		return extent{}, 0, short
	case b[at] != '$':
		return extent{}, 0, faultType
	case len(b)-at > 3 && b[at+1]-'0' <= 9 && b[at+2] == '\r' && b[at+3] == '\n': // the common case
		n := int(b[at+1] - '0')
		return extent{at + 4, n}, at + 4 + n + 2, ok
	}
	h, n, bad := element(b[at:])
	if bad != ok {
		return extent{}, 0, bad
	}
	if h.kind != kindBulk {
		return extent{}, 0, faultType // null
	}
	return extent{at + n, h.n}, at + n + h.n + 2, ok
}

// far reports whether an element header at this offset might extend beyond the maxHeader bytes that are examined.
func far(at int) bool { return at > maxHeader-maxElementHeader }
