package model

type tokenKind uint8

const (
	tokenOther  tokenKind = iota // any other single byte
	tokenWord                    // letters, underscores and non-ASCII bytes
	tokenNumber                  // digits, with an optional decimal fraction
)

const (
	// maxWord is the longest word token. Longer words are split, so that one change in base64 data does not
	// replace the whole run. Values of 16 or 64 change the frames of testdata/recorded by at most 0.1 %.
	maxWord   = 32
	maxDigits = 18 // the most digits in a number token, so that it always fits an int64
)

// kindOf maps a token's first byte to its kind.
var kindOf = func() (t [256]tokenKind) {
	for b := range t {
		switch {
		case b >= '0' && b <= '9':
			t[b] = tokenNumber
		case b >= 'a' && b <= 'z', b >= 'A' && b <= 'Z', b == '_', b >= 0x80:
			t[b] = tokenWord
		}
	}
	return t
}()

// nextToken returns the kind and length of the token at b[i:], which must not be empty. A number that follows a
// point has no fraction, because a dotted name such as a.10.9 is followed by a.10.10.
func nextToken(b []byte, i int) (tokenKind, int) {
	dotted := i > 0 && b[i-1] == '.'
	b = b[i:]
	kind := kindOf[b[0]]
	n := 1
	switch kind {
	case tokenWord:
		for n < len(b) && n < maxWord && kindOf[b[n]] == tokenWord {
			n++
		}
	case tokenNumber:
		for n < len(b) && n < maxDigits && kindOf[b[n]] == tokenNumber {
			n++
		}
		// A decimal fraction is part of the number.
		if !dotted && n+1 < len(b) && n < maxDigits && b[n] == '.' && kindOf[b[n+1]] == tokenNumber {
			digits := n
			m := n + 1
			for m < len(b) && digits < maxDigits && kindOf[b[m]] == tokenNumber {
				m++
				digits++
			}
			n = m
		}
	}
	return kind, n
}

// A token is the unit in which bodies are compared (SPEC.md 5.1). For example, {"t":21.5} has the seven tokens { "
// t " : 21.5 }.
type token struct {
	kind tokenKind
	at   int // offset of its first byte
	n    int // length in bytes
}

// of returns the token's bytes within b, the text in which it was found.
func (t token) of(b []byte) []byte { return b[t.at : t.at+t.n] }

// tokens appends the tokens of b to dst.
func tokens(dst []token, b []byte) []token {
	for i := 0; i < len(b); {
		kind, n := nextToken(b, i)
		dst = append(dst, token{kind, i, n})
		i += n
	}
	return dst
}

// A number is a parsed number token. For example, 021.50 has the value 2150 and 5 digits, of which 2 follow the
// point, and it is padded.
type number struct {
	value  int64 // without the point
	frac   int   // digits after the point
	digits int   // total digits
	padded bool  // whether it has leading zeros, and so a fixed width
}

// parseNumber parses a number token.
func parseNumber(b []byte) (n number) {
	for i, ch := range b {
		if ch == '.' {
			n.frac = len(b) - i - 1
			continue
		}
		n.value = n.value*10 + int64(ch-'0')
		n.digits++
	}
	n.padded = b[0] == '0' && n.digits > n.frac+1
	return n
}

// appendLike appends value in the format of like, with the same number of decimals and, if like has leading zeros,
// the same width. For example, 7 becomes 000.07 in the format of 021.50, and 0.07 in that of 21.50.
func appendLike(dst []byte, value int64, like number) []byte {
	var buf [maxDigits + 2]byte
	i := len(buf)
	width := like.frac + 1
	if like.padded {
		width = like.digits
	}
	for n := 0; value != 0 || n < width; n++ {
		if n == like.frac && n != 0 {
			i--
			buf[i] = '.'
		}
		i--
		buf[i] = byte('0' + value%10)
		value /= 10
	}
	return append(dst, buf[i:]...)
}
