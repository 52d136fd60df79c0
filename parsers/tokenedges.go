package parsers

import (
	"bytes"
	"cmp"
	"encoding/base64"
)

// tokenEdges returns the offsets in a secret between the parts that each new token changes and those that it keeps.
// Unused offsets are 0. It knows JSON Web Tokens and the shared access signatures of Azure. It never divides a
// signature, because its parts could be guessed one at a time.
func tokenEdges(secret []byte) [3]int {
	const signature = "&sig="
	if before, _, ok := bytes.Cut(secret, []byte(signature)); ok && bytes.Contains(before, []byte("SharedAccess")) {
		return [3]int{len(before) + len(signature)}
	}

	// The header and the claims are JSON objects in Base64 (RFC 7519 section 3).
	token := bytes.TrimPrefix(secret, []byte("Bearer "))
	header, rest, _ := bytes.Cut(token, []byte("."))
	claims, _, _ := bytes.Cut(rest, []byte("."))
	if !bytes.HasPrefix(header, []byte("eyJ")) || !bytes.HasPrefix(claims, []byte("eyJ")) {
		return [3]int{}
	}

	at := len(secret) - len(rest)
	from, to := changingClaims(claims)
	return [3]int{at + from, at + to, at + len(claims)}
}

// changingClaims returns the range of encoded claims that has the last digits of their times. Without times, it returns
// all of them.
func changingClaims(encoded []byte) (from, to int) {
	const (
		timeDigits   = 10 // A time counts the seconds since 1970.
		steadyDigits = 4  // Its first digits change once in 11 days.
	)

	var buf [1 << 10]byte
	whole := min(len(encoded), len(buf)/3*4)
	n, _ := base64.RawURLEncoding.Decode(buf[:], encoded[:whole]) // The bytes before an error are valid.

	first, last := 0, 0
	for at := 0; at < n; at++ {
		end := DecimalEnd(buf[:n], at)
		if end-at == timeDigits && buf[at-1] == ':' { // An object does not begin with a digit.
			first = cmp.Or(first, at+steadyDigits)
			last = end
		}
		at = end
	}
	if last == 0 {
		return 0, len(encoded)
	}
	return first * 4 / 3, min((last*4+2)/3, len(encoded))
}
