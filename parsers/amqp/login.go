package amqp

import (
	"slices"

	"sheaf/parsers"
)

// loginMethods lists the methods that carry credentials.
var loginMethods = []Name{ConnectionStartOK, ConnectionSecureOK, ConnectionUpdateSecret}

// readLogin implements [parsers.Logins.Read] for the loginMethods.
func readLogin(l *parsers.Login) parsers.Outcome {
	var hdr header
	bad := parseHeader(l.Bytes, &hdr)
	switch {
	case hdr.kind != typeMethod, bad != ok && bad != short:
		return parsers.Invalid
	case len(l.Bytes) < methodHeaderLen:
		return parsers.NeedMore
	case !slices.Contains(loginMethods, hdr.name):
		return parsers.Invalid
	}

	l.At = methodHeaderLen
	if hdr.name == ConnectionStartOK {
		l.Take(l.Number(4)) // the client's properties
		l.Take(l.Number(1)) // the mechanism
	}
	l.HideSASL(l.Number(4))
	return l.End(hdr.size)
}
