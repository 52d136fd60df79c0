package codec

import "sheaf/parsers"

// A Hole marks where a per-flow field, such as an MQTT packet identifier, was cut out of a span's shared body.
type Hole struct {
	at      int // offset in the body from which all holes have been removed
	kind    parsers.HoleKind
	width   uint8 // length in bytes for HoleBig; for HoleMask, see withKey
	counter uint8
	step    uint8
}

// HoleOf converts a parser's hole. out is the total length of the earlier holes in the same span.
func HoleOf(h *parsers.Hole, out int) Hole {
	r := Hole{at: h.Off - out, kind: h.Kind, counter: h.Counter, step: h.Step}
	switch {
	case h.Kind == parsers.HoleBig:
		r.width = uint8(h.Len)
	case h.Kind == parsers.HoleMask && h.Len > 0:
		r.width = withKey
	case h.Kind == parsers.HoleMask:
		r.width = h.Phase
	}
	return r
}

// withKey is the width of a HoleMask that holds the four bytes of a WebSocket masking key. A smaller width means
// that the flow's previous key still applies, and is the index of the key byte to start with.
const withKey = 4

// valid reports whether h is allowed as the i-th hole of a span. It does not check the offset.
func (h Hole) valid(i int) bool {
	switch h.kind {
	case parsers.HoleBig:
		return h.width >= 1 && h.width <= 8
	case parsers.HoleMask:
		return i == 0 && h.width <= withKey
	}
	return true
}

// textValue packs the offset and length of a string in codec.texts into one value.
func textValue(at, n int) uint64 { return uint64(at)<<8 | uint64(n) }

// text returns the string that a value from textValue refers to.
func text(v uint64, texts []byte) []byte { return texts[v>>8 : v>>8+v&0xff] }

// len returns how many bytes the value v occupies in the hole.
func (h Hole) len(v uint64) int {
	switch h.kind {
	case parsers.HoleBig:
		return int(h.width)
	case parsers.HoleMask:
		// The result is 4 if the hole holds a masking key, and 0 if its width is an index into the previous key.
		return int(h.width &^ (withKey - 1))
	case parsers.HoleText:
		return int(v & 0xff)
	}

	n := 1
	for ; v >= 10; v /= 10 {
		n++
	}
	return n
}

// append appends the bytes of the value v as they appear in the packet.
func (h Hole) append(dst []byte, v uint64, texts []byte) []byte {
	if h.kind == parsers.HoleText {
		return append(dst, text(v, texts)...)
	}

	n := h.len(v)
	dst = append(dst, make([]byte, n)...)
	b := dst[len(dst)-n:]
	for i := n - 1; i >= 0; i-- {
		if h.kind == parsers.HoleDecimal {
			b[i] = byte('0' + v%10)
			v /= 10
		} else {
			b[i] = byte(v)
			v >>= 8
		}
	}
	return dst
}

// wrap truncates a number to the width of the hole.
func (h Hole) wrap(v uint64) uint64 {
	switch {
	case h.kind == parsers.HoleMask:
		v = uint64(uint32(v))
	case h.kind == parsers.HoleBig && h.width < 8:
		v &= 1<<(8*h.width) - 1
	}
	return v
}

// mask reapplies the WebSocket mask of a span, if it has one. The span must have at least one hole. b is the span
// with its holes filled, and v is the value of the first hole.
func (s *Span) mask(b []byte, v uint64) {
	h := s.Holes[0]
	if h.kind != parsers.HoleMask {
		return
	}

	phase := h.width
	if h.width == withKey {
		phase = 0
	}
	parsers.MaskInPlace(b[h.at+h.len(v):], uint32(v), phase)
}
