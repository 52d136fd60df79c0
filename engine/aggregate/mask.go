package aggregate

import (
	"encoding/binary"

	"sheaf/parsers"
)

// unmask validates m.spans against the payload, and returns the payload with its WebSocket masks removed. Each
// masked message has a new key, so equal messages would otherwise look different.
func (m *Merger) unmask(payload []byte) []byte {
	m.spans = fold(m.spans)
	plain := payload
	if masked(m.spans) {
		m.unmasked = appendUnmasked(m.unmasked[:0], m.spans, payload)
		plain = m.unmasked
	}

	m.spans = validate(m.spans, plain)
	// Validation may have discarded the masks' holes, and the peer could then not apply the masks again.
	if !masked(m.spans) {
		return payload
	}
	return plain
}

func masked(spans []parsers.Span) bool {
	for i := range spans {
		if maskOf(&spans[i]) != nil {
			return true
		}
	}
	return false
}

// maskOf returns the hole that describes a span's mask, or nil if the span is not masked.
func maskOf(s *parsers.Span) *parsers.Hole {
	if s.NumHoles > 0 && s.Holes[0].Kind == parsers.HoleMask {
		return &s.Holes[0]
	}
	return nil
}

// appendUnmasked appends the payload with its masks removed. A mask whose description is invalid stays in place.
func appendUnmasked(dst []byte, spans []parsers.Span, payload []byte) []byte {
	at := len(dst)
	dst = append(dst, payload...)

	for i := range spans {
		s := &spans[i]
		if s.Len < 0 || s.Len > len(dst)-at {
			break
		}
		b := dst[at : at+s.Len]
		if h := maskOf(s); h != nil && validMask(h, b) {
			parsers.MaskInPlace(b[h.Off+h.Len:], h.Key, h.Phase)
		}
		at += s.Len
	}
	return dst
}

// maskKeyLen is the length of a mask's key in bytes (RFC 6455 section 5.3).
const maskKeyLen = 4

// validMask reports whether h describes the mask of the span b correctly, so that the peer can apply it again.
func validMask(h *parsers.Hole, b []byte) bool {
	if h.Off < 0 || (h.Len != 0 && h.Len != maskKeyLen) || h.Off > len(b)-h.Len {
		return false
	}
	if h.Len == 0 {
		return h.Phase < maskKeyLen
	}
	return h.Phase == 0 && binary.BigEndian.Uint32(b[h.Off:]) == h.Key
}
