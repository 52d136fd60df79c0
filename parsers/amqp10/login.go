package amqp10

import (
	"bytes"

	"sheaf/parsers"
)

// tokenAddress is the node to which a client of claims-based security sends its tokens.
const tokenAddress = "$cbs"

// hasLogin implements [parsers.Logins.Has].
func hasLogin(sp *parsers.Span) bool {
	name := Name(sp.Name)
	if name == Transfer {
		return string(sp.Event) == tokenAddress || string(sp.OtherEvent) == tokenAddress
	}
	return name == SASLInit || name == SASLResponse
}

// readLogin implements [parsers.Logins.Read] for a client's SASL frames (5.3.3), and for a transfer of a token.
func readLogin(l *parsers.Login) parsers.Outcome {
	var hdr header
	bad := parseHeader(l.Bytes, &hdr)
	switch {
	case hdr.preamble, bad != ok && bad != short:
		return parsers.Invalid
	case bad == short:
		return parsers.NeedMore
	}

	l.Bytes = l.Bytes[:min(len(l.Bytes), hdr.size)]
	switch hdr.name {
	case SASLInit, SASLResponse:
		l.At = hdr.fields.off
		if hdr.name == SASLInit {
			l.Take(dataLength(l)) // the mechanism
		}
		if l.At < hdr.size {
			l.HideSASL(dataLength(l))
		}
	case Transfer:
		// The operation is an application property (3.2.5), and the token is the value after it (3.2.8).
		_, rest, isToken := bytes.Cut(l.Bytes, []byte("put-token"))
		if !isToken {
			return parsers.Invalid
		}
		value := max(bytes.Index(rest, []byte{codeDescribed, codeUlong8, 0x77}), 0)
		l.Hide(len(l.Bytes)-len(rest)+value, hdr.size)
	default:
		return parsers.Invalid
	}
	return l.End(hdr.size)
}

// dataLength reads the constructor of a value (1.2), and returns the length of its data if that is variable.
func dataLength(l *parsers.Login) int {
	switch l.Number(1) {
	case codeBinary8, codeString8, codeSymbol8:
		return l.Number(1)
	case codeBinary32, codeString32, codeSymbol32:
		return l.Number(4)
	}
	return 0
}
