package parsers

import (
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"
)

// The functions below search text eight bytes at a time within a uint64 (SWAR). Tokens in text protocols are
// short, so a call per byte or a call to the standard library's vectorised search would cost more than the search
// itself.
const (
	repeatByte = 0x0101010101010101 // Multiplying a byte by this repeats it in all eight positions.
	highBits   = 0x80 * repeatByte
)

// TokenEnd returns the offset of the first byte in b, from at on, that is less than low or equal to stop. It
// returns len(b) if there is none. low must be at most 0x80.
func TokenEnd(b []byte, at int, low, stop byte) int {
	lows := uint64(low) * repeatByte
	stops := uint64(stop) * repeatByte
	for ; len(b)-at >= 8; at += 8 {
		w := binary.LittleEndian.Uint64(b[at:])
		diff := w ^ stops
		// A borrow can set a false bit only above a true match, and only the lowest match is used.
		if found := ((w-lows)&^w | (diff-repeatByte)&^diff) & highBits; found != 0 {
			return at + bits.TrailingZeros64(found)/8
		}
	}

	for at < len(b) && b[at] >= low && b[at] != stop {
		at++
	}
	return at
}

// LowEnd is like TokenEnd without a stop byte. It is small enough to be inlined.
func LowEnd(b []byte, at int, low byte) int {
	for ; len(b)-at >= 8; at += 8 {
		w := binary.LittleEndian.Uint64(b[at:])
		if found := (w - uint64(low)*repeatByte) &^ w & highBits; found != 0 {
			return at + bits.TrailingZeros64(found)/8
		}
	}

	for at < len(b) && b[at] >= low {
		at++
	}
	return at
}

// DecimalEnd returns the end of the decimal number at b[at:]. It returns at if there is no number, or if the
// number has a leading zero or more than MaxHoleDigits digits.
func DecimalEnd(b []byte, at int) int {
	end := at
	for end < len(b) && b[end]-'0' <= 9 {
		end++
	}
	if n := end - at; n > MaxHoleDigits || (n > 1 && b[at] == '0') {
		return at
	}
	return end
}

// IsDecimal reports whether b is a decimal number without a leading zero and of at most MaxHoleDigits digits.
func IsDecimal(b []byte) bool { return len(b) > 0 && DecimalEnd(b, 0) == len(b) }

// Decimal parses a decimal number of at most nine digits, counting leading zeros.
func Decimal(b []byte) (n int, ok bool) {
	if len(b) == 0 || len(b) > 9 {
		return 0, false
	}

	for _, c := range b {
		if c < '0' || c > '9' {
			return 0, false
		}
		n = n*10 + int(c-'0')
	}
	return n, true
}

// IsOneOf reports whether a word equals one of the names, ignoring case.
func IsOneOf(word []byte, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		return len(word) == len(name) && strings.EqualFold(string(word), name)
	})
}
