package resp

import "bytes"

const (
	// maxBulk is the largest accepted string, which is the default limit of Redis.
	maxBulk = 512 << 20
	// maxCount is the most elements of an aggregate.
	maxCount = 1 << 26
	// maxElementHeader is the longest element header that must be buffered: a type byte, a length or number, and
	// CR LF.
	maxElementHeader = 40
)

// A walker finds the end of a value incrementally, across segments. It needs no stack for nested aggregates,
// because it only counts the values that remain.
type walker struct {
	left int                    // values still to come
	skip int                    // bytes of the current string that remain, including its CR LF
	line bool                   // inside a line that runs to the next line feed
	lax  bool                   // the line is an inline command, so the carriage return is optional
	cr   bool                   // the line's last byte so far was a carriage return
	n    uint8                  // bytes in head
	head [maxElementHeader]byte // buffers an element header that is split across segments

	validStrings int // bulk strings whose CR LF was where their length said
}

// start begins walking the value or inline command at the start of p. It skips the elements that hdr has already
// validated. The results are those of walk.
func (w *walker) start(p []byte, hdr *header) (n int, done bool, bad fault) {
	w.skip = 0
	w.n = 0
	if hdr.to > 0 {
		w.left = hdr.left
		w.validStrings = hdr.validStrings
		w.line = false
		w.lax = false
		n, done, bad = w.walk(p[hdr.to:])
		return hdr.to + n, done, bad
	}
	w.left = 1
	w.validStrings = 0
	w.lax = inline(p[0])
	w.line = w.lax
	w.cr = false
	return w.walk(p)
}

// inline reports whether a message that begins with c is an inline command.
func inline(c byte) bool {
	switch c {
	case '+', '-', ':', '$', '*', '_', '#', ',', '(', '!', '=', '%', '~', '>', '|':
		return false
	}
	return true
}

// walk continues the value in p. It returns the number of bytes that belong to the value, and whether the value
// ends there. It validates all lengths and line endings that it passes.
func (w *walker) walk(p []byte) (n int, done bool, bad fault) {
	for at := 0; ; {
		switch {
		case w.skip > 0:
			k := min(w.skip, len(p)-at)
			w.skip -= k
			at += k
			if w.skip > 0 {
				if w.skip == 1 && k > 0 && p[at-1] != '\r' {
					return 0, false, faultEnd
				}
				return at, false, ok
			}
			if p[at-1] != '\n' || (k > 1 && p[at-2] != '\r') {
				return 0, false, faultEnd
			}
			w.validStrings++
		case w.left == 0:
			return at, true, ok
		case at == len(p):
			return at, false, ok
		case w.line:
			k, whole, bad := w.text(p[at:])
			if bad != ok {
				return 0, false, bad
			}
			at += k
			if !whole {
				return at, false, ok
			}
			w.line = false
			w.lax = false
			w.left--
		case w.n == 0:
			h, k, bad := element(p[at:])
			if bad == short {
				w.n = uint8(copy(w.head[:], p[at:]))
				return len(p), false, ok
			}
			if bad != ok {
				return 0, false, bad
			}
			at += k
			w.take(h)
		default:
			had := int(w.n)
			k := copy(w.head[had:], p[at:])
			h, size, bad := element(w.head[:had+k])
			if bad == short {
				w.n += uint8(k)
				return len(p), false, ok
			}
			if bad != ok {
				return 0, false, bad
			}
			w.n = 0
			at += size - had
			w.take(h)
		}
	}
}

// take updates the walker's state for the element header h.
func (w *walker) take(h elementHeader) {
	switch h.kind {
	case kindLine:
		w.line = true
		w.cr = false
	case kindBulk:
		w.skip = h.n + 2
		w.left--
	case kindAggregate:
		w.left += h.n - 1
	case kindAttribute:
		w.left += h.n
	default:
		w.left--
	}
}

// text skips to the end of the current line. whole reports whether p contains that end.
func (w *walker) text(p []byte) (n int, whole bool, bad fault) {
	end := bytes.IndexByte(p, '\n')
	if end < 0 {
		w.cr = p[len(p)-1] == '\r'
		return len(p), false, ok
	}
	if end > 0 {
		w.cr = p[end-1] == '\r'
	}
	if !w.cr && !w.lax {
		return 0, false, faultLine
	}
	return end + 1, true, ok
}

type kind uint8

const (
	kindScalar kind = iota // the header is the whole value
	kindLine               // text up to the end of a line follows
	kindBulk
	kindAggregate
	kindAttribute // precedes a value, and does not count as one
)

// An elementHeader is the parsed start of a value.
type elementHeader struct {
	kind kind
	n    int // the length of a string, or the number of elements in an aggregate
}

// element parses the header of a value and returns its size. The header is a type byte, usually followed by a
// number and CR LF.
func element(p []byte) (h elementHeader, n int, bad fault) {
	if len(p) == 0 {
		return elementHeader{}, 0, short
	}
	if c := p[0]; (c == '$' || c == '*') && len(p) > 3 && p[1]-'0' <= 9 { // the common case
		v := int(p[1] - '0')
		at := 2
		for at < 8 && at < len(p) && p[at]-'0' <= 9 {
			v = v*10 + int(p[at]-'0')
			at++
		}
		if at+1 < len(p) && p[at] == '\r' && p[at+1] == '\n' {
			if c == '$' {
				return elementHeader{kindBulk, v}, at + 2, ok
			}
			return elementHeader{kindAggregate, v}, at + 2, ok
		}
	}
	switch p[0] {
	case '+', '-', '(':
		return elementHeader{kind: kindLine}, 1, ok
	case '$', '!', '=', '*', '>', '~', '%', '|':
	case ':', ',', '#', '_':
		end := bytes.IndexByte(p[:min(len(p), maxElementHeader)], '\n')
		switch {
		case end < 0 && len(p) >= maxElementHeader:
			return elementHeader{}, 0, faultNumber
		case !scalar(p[0], p[1:], end-1):
			return elementHeader{}, 0, faultNumber
		case end < 0:
			return elementHeader{}, 0, short
		}
		return elementHeader{}, end + 1, ok
	default:
		return elementHeader{}, 0, faultType
	}
	at := 1
	negative := len(p) > 1 && p[1] == '-'
	if negative {
		at++
	}
	v := 0
	from := at
	for ; at < len(p) && p[at]-'0' <= 9; at++ {
		v = min(v, maxBulk/10+1)*10 + int(p[at]-'0') // min prevents overflow of a 32-bit int.
		if v > maxBulk {
			return elementHeader{}, 0, faultLength
		}
		if at-from > 10 {
			return elementHeader{}, 0, faultNumber
		}
	}
	switch {
	case at == len(p):
		return elementHeader{}, 0, short
	case p[at] != '\r' || at == from:
		return elementHeader{}, 0, faultNumber
	case at+1 == len(p):
		return elementHeader{}, 0, short
	case p[at+1] != '\n':
		return elementHeader{}, 0, faultLine
	case negative && (v != 1 || (p[0] != '$' && p[0] != '*')):
		return elementHeader{}, 0, faultLength
	case negative:
		return elementHeader{}, at + 2, ok // RESP2's null
	}
	n = at + 2
	switch p[0] {
	case '$', '!', '=':
		return elementHeader{kindBulk, v}, n, ok
	}
	if v > maxCount {
		return elementHeader{}, 0, faultLength
	}
	switch p[0] {
	case '%':
		return elementHeader{kindAggregate, 2 * v}, n, ok
	case '|':
		return elementHeader{kindAttribute, 2 * v}, n, ok
	}
	return elementHeader{kindAggregate, v}, n, ok
}

// scalar reports whether b is valid content for the type byte kind. end is the offset of the line feed in b, or
// negative if it has not arrived yet.
func scalar(kind byte, b []byte, end int) bool {
	if end >= 0 {
		if end == 0 || b[end-1] != '\r' {
			return false
		}
		b = b[:end-1]
	} else if len(b) > 0 && b[len(b)-1] == '\r' {
		b = b[:len(b)-1]
	}
	switch kind {
	case '_':
		return len(b) == 0
	case '#':
		incomplete := len(b) == 0 && end < 0
		return incomplete || string(b) == "t" || string(b) == "f"
	}
	for _, c := range b {
		if c-'0' > 9 && c != '-' && c != '+' && (kind == ':' || !bytes.Contains([]byte(".eEinfa"), []byte{c})) {
			return false
		}
	}
	return len(b) > 0 || end < 0
}
