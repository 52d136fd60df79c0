package zmtp

import "sheaf/parsers"

// readLogin implements [parsers.Logins.Read] for the HELLO of PLAIN (RFC 24). That of CURVE holds no secret (RFC 26).
func readLogin(l *parsers.Login) parsers.Outcome {
	const curveVersion = "\x01\x00\x00\x00" // The version of CURVE is followed by zeros.

	var hdr header
	bad := parseHeader(l.Bytes, false, &hdr)
	switch {
	case bad == short && l.Bytes[0]&^flagLong == flagCommand:
		return parsers.NeedMore
	case bad != ok, hdr.name != Hello:
		return parsers.Invalid
	}

	l.At = hdr.body
	if string(l.Take(len(curveVersion))) == curveVersion {
		return l.End(hdr.size)
	}

	l.At = hdr.body
	l.User = l.Take(l.Number(1))
	l.HideNext(l.Number(1))
	return l.End(hdr.size)
}
