package stomp

import (
	"bytes"

	"sheaf/parsers"
)

// publicHeaders lists the headers of a login that hold no secret. Besides passcode, applications invent their own
// headers for tokens.
var publicHeaders = []string{"accept-version", "host", "heart-beat", "client-id", "receipt", "content-length"}

// readLogin implements [parsers.Logins.Read] for CONNECT and STOMP, up to the end of their headers.
func readLogin(l *parsers.Login) parsers.Outcome {
	name, n, _, bad := command(l.Bytes)
	switch {
	case bad == short:
		return parsers.NeedMore
	case bad != ok, name != CONNECT && name != STOMP:
		return parsers.Invalid
	}

	l.At = n
	for !l.IsCut() {
		at := l.At
		line := l.Line()
		switch key, value, _ := bytes.Cut(line, []byte(":")); {
		case len(line) == 0 && !l.IsCut():
			l.IsLast = true
			return l.End(l.At + 1) // A NUL ends the frame.
		case parsers.IsOneOf(key, "login"):
			l.User = value
		case !parsers.IsOneOf(key, publicHeaders...):
			l.HideValue(at, line, value)
		}
	}
	return parsers.NeedMore
}
