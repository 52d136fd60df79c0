package aggregate

import "sheaf/parsers"

// validate returns spans if they describe the payload correctly: their lengths add up, and every hole can be
// rebuilt from its value. Otherwise it returns one opaque span, so that a parser's mistake costs bytes but never
// corrupts a packet.
func validate(spans []parsers.Span, payload []byte) []parsers.Span {
	rest := payload
	for i := range spans {
		s := &spans[i]
		if s.Len <= 0 || s.Len > len(rest) || !validHoles(s, rest[:s.Len]) {
			rest = payload
			spans = spans[:0]
			break
		}
		rest = rest[s.Len:]
	}

	if len(rest) == 0 {
		return spans
	}
	return append(spans[:0], parsers.OpaqueSpan(len(payload)))
}

func validHoles(s *parsers.Span, b []byte) bool {
	if s.NumHoles > parsers.MaxHoles {
		return false
	}

	at := 0
	for k := range s.NumHoles {
		h := &s.Holes[k]
		if h.Off < at || h.Len < 0 || h.Off+h.Len > len(b) || h.Counter >= parsers.NumCounters || h.Step > 1 {
			return false
		}
		at = h.Off + h.Len
		// Only a mask's hole may be empty, because its key may have come in an earlier span.
		if h.Len == 0 && h.Kind != parsers.HoleMask {
			return false
		}

		switch h.Kind {
		case parsers.HoleBig:
			if h.Len > 8 {
				return false
			}
		case parsers.HoleDecimal:
			if !parsers.IsDecimal(b[h.Off:at]) {
				return false
			}
		case parsers.HoleText:
			if h.Len > parsers.MaxHoleText || h.Step != 0 {
				return false
			}
		case parsers.HoleMask:
			if k > 0 || !validMask(h, b) {
				return false
			}
		default:
			return false
		}
	}
	return true
}
