package nats

import (
	"bytes"

	"sheaf/parsers"
)

// readLogin implements [parsers.Logins.Read] for CONNECT, whose options are a JSON object.
func readLogin(l *parsers.Login) parsers.Outcome {
	var hdr header
	bad := parseHeader(l.Bytes, &hdr)
	switch {
	case hdr.name != CONNECT, bad != ok && bad != short:
		return parsers.Invalid
	case bad == short:
		return parsers.NeedMore
	}

	if hdr.size > 0 {
		l.Bytes = l.Bytes[:hdr.size]
	}
	var key []byte
	for l.At < len(l.Bytes) {
		before, from, text := nextString(l)
		if !bytes.Equal(bytes.TrimSpace(before), []byte(":")) {
			key = text
			continue
		}

		switch {
		case parsers.IsOneOf(key, "user"):
			l.User = text
		case parsers.IsOneOf(key, "pass", "auth_token", "jwt", "sig"):
			l.Hide(from, l.At-1)
		}
	}

	l.IsLast = true
	if hdr.size == 0 {
		return parsers.NeedMore
	}
	return parsers.Complete
}

// nextString reads up to the end of the next JSON string. It returns the bytes before the string, and the offset and
// the bytes of its content. A string that has not ended counts as one byte longer.
func nextString(l *parsers.Login) (before []byte, from int, text []byte) {
	b := l.Bytes
	before, _, _ = bytes.Cut(b[l.At:], []byte(`"`))
	from = min(l.At+len(before)+1, len(b))

	end := from
	for end < len(b) && b[end] != '"' {
		if b[end] == '\\' {
			end++
		}
		end++
	}

	l.At = end + 1
	if end >= len(b) {
		l.At++
	}
	return before, from, b[from:min(end, len(b))]
}
