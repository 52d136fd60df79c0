package kafka

import (
	"encoding/binary"

	"sheaf/parsers"
)

// saslCompact is the first version of SaslAuthenticate that uses the compact encoding.
const saslCompact = 2

// readLogin implements [parsers.Logins.Read] for SaslAuthenticate.
func readLogin(l *parsers.Login) parsers.Outcome {
	var hdr header
	bad := parseHeader(l.Bytes, requests, &hdr)
	switch {
	case bad != ok && bad != short, hdr.name != 0 && hdr.name != saslAuthenticate:
		return parsers.Invalid
	case bad == short:
		return parsers.NeedMore
	}

	l.At = hdr.body
	if hdr.version < saslCompact {
		l.HideSASL(l.Number(4))
		return l.End(hdr.size)
	}

	if hasTags := l.Number(1) != 0; hasTags {
		l.HideNext(hdr.size - l.At)
	} else if length, n := binary.Uvarint(l.Bytes[min(l.At, len(l.Bytes)):]); n > 0 && length > 0 {
		l.Take(n)
		l.HideSASL(int(min(length-1, maxMessage)))
	}
	return l.End(hdr.size)
}
