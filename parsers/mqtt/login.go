package mqtt

import (
	"bytes"

	"sheaf/internal/base/mqttpacket"
	"sheaf/parsers"
)

// These are flags of a CONNECT (3.1.2.3).
const (
	flagWill     = 0x04
	flagPassword = 0x40
	flagUser     = 0x80
)

// readLogin implements [parsers.Logins.Read] for CONNECT (3.1) and AUTH (3.15).
func readLogin(l *parsers.Login) parsers.Outcome {
	var hdr header
	bad := parseHeader(l.Bytes, 0, &hdr)
	switch {
	case hdr.name != CONNECT && hdr.name != AUTH, bad != ok && bad != short:
		return parsers.Invalid
	case bad == short:
		return parsers.NeedMore
	}

	l.Bytes = l.Bytes[:min(len(l.Bytes), hdr.size)]
	l.At = hdr.fixed
	if hdr.name == CONNECT {
		readConnect(l, hdr.version)
	} else if hdr.size > hdr.fixed+1 {
		l.Take(1) // the reason code
		hideAuthentication(l)
	}
	return l.End(hdr.size)
}

func readConnect(l *parsers.Login, version uint8) {
	l.Take(l.Number(2) + 1) // the protocol's name and level
	flags := l.Number(1)
	l.Take(2) // the keepalive
	if version == 5 {
		hideAuthentication(l)
	}
	l.IsLast = len(l.Secrets) == 0 // Enhanced authentication may go on with AUTH (4.12).

	l.Take(l.Number(2)) // the client identifier
	if flags&flagWill != 0 {
		if version == 5 {
			l.Take(propertyLength(l))
		}
		l.Take(l.Number(2))
		l.Take(l.Number(2))
	}

	var user []byte
	userAt := l.At + 2
	if flags&flagUser != 0 {
		user = l.Take(l.Number(2))
	}
	userEnd := l.At
	password := 0
	if flags&flagPassword != 0 {
		password = l.Number(2)
	}

	// Some platforms take a token as the user name, and others as a query after it.
	if password > 0 {
		l.User, _, _ = bytes.Cut(user, []byte("?"))
	}
	l.Hide(userAt+len(l.User), userEnd)
	l.HideNext(password)
}

// propertyLength reads the length of a list of properties (2.2.2.1). An invalid one leaves the login cut.
func propertyLength(l *parsers.Login) int {
	length, n, err := mqttpacket.ParseVarint(l.Bytes[min(l.At, len(l.Bytes)):])
	if err != nil {
		n = len(l.Bytes) + 1
	}
	l.Take(n)
	return length
}

// hideAuthentication reads a list of properties, and hides the authentication data (3.1.2.11.10).
func hideAuthentication(l *parsers.Login) {
	length := propertyLength(l)
	end := l.At + length
	for l.At < min(end, len(l.Bytes)) {
		n, bad := leastPropertySize(l.Bytes[l.At:])
		switch {
		case bad != ok:
			l.HideNext(end - l.At)
		case l.Bytes[l.At] == propAuthenticationData:
			l.Take(1)
			l.HideNext(l.Number(2))
		default:
			l.Take(n)
		}
	}
	l.At = max(l.At, end)
}
