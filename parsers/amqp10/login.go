package amqp10

import (
	"bytes"

	"sheaf/parsers"
)

// A client sends its tokens to the node of claims-based security, or to RabbitMQ's node for management.
const (
	securityAddress   = "$cbs"
	managementAddress = "/management"
)

// These are strings in a message's properties (3.2.4, 3.2.5), each after the last byte of its length.
var (
	// tokenMarks has Azure's operation, the subject of OASIS's claims-based security, and RabbitMQ's target.
	tokenMarks = [][]byte{[]byte("\x09put-token"), []byte("\x09set-token"), []byte("\x0c/auth/tokens")}
	// managementMarks has the reply address of RabbitMQ's requests, and a property of its responses.
	managementMarks = [][]byte{[]byte("\x03$me"), []byte("\x0dhttp:response")}
)

// markBytes is how far into a message a mark is expected.
const markBytes = 512

// markEnd returns the offset after the first of the marks that b contains, or 0.
func markEnd(b []byte, marks [][]byte) int {
	for _, mark := range marks {
		if at := bytes.Index(b, mark); at >= 0 {
			return at + len(mark)
		}
	}
	return 0
}

// mayCarryToken reports whether a transfer may hold a token. b begins with its frame, and the addresses are its link's.
func mayCarryToken(b []byte, hdr *header, address, other []byte) bool {
	isForTokens := func(a []byte) bool { return string(a) == securityAddress || string(a) == managementAddress }
	switch {
	case isForTokens(address), isForTokens(other):
		return true
	case len(address) > 0 && !bytes.Equal(other, unknownAddress):
		return false
	}

	// The link has no target, or is older than the scanner, so only the message tells.
	end := min(len(b), hdr.size, hdr.body+markBytes)
	return markEnd(b[min(hdr.body, end):end], tokenMarks) > 0
}

// hasLogin implements [parsers.Logins.Has].
func hasLogin(sp *parsers.Span) bool {
	name := Name(sp.Name)
	return sp.MayHaveToken || name == SASLInit || name == SASLResponse
}

// readLogin implements [parsers.Logins.Read] for a client's SASL frames (5.3.3), and for a transfer of a token. It reads
// on after the first frame, because a message of WebSocket can hold several.
func readLogin(l *parsers.Login) parsers.Outcome {
	outcome, at := readFrame(l, 0)
	for at < len(l.Bytes) {
		secrets := len(l.Secrets)
		var later parsers.Outcome
		later, at = readFrame(l, at)
		if len(l.Secrets) > secrets {
			outcome = later
		}
	}
	return outcome
}

// readFrame hides the secret of the frame at an offset, and returns the offset of the next frame. That is the end of the
// bytes if the frame's size is unknown.
func readFrame(l *parsers.Login, at int) (outcome parsers.Outcome, next int) {
	var hdr header
	switch bad := parseHeader(l.Bytes[at:], &hdr); {
	case bad == short && !hdr.preamble:
		return parsers.NeedMore, len(l.Bytes)
	case bad != ok:
		return parsers.Invalid, len(l.Bytes)
	}

	end := at + hdr.size
	switch hdr.name {
	case SASLInit, SASLResponse:
		l.At = at + hdr.fields.off
		if hdr.name == SASLInit {
			l.Take(dataLength(l)) // the mechanism
		}
		if l.At < end {
			n := dataLength(l)
			if l.At+n > end {
				return parsers.Invalid, len(l.Bytes)
			}
			l.HideSASL(n)
		}
		return l.End(end), end
	case Transfer:
		return readTransfer(l, at+hdr.body, end), end
	}
	return parsers.Invalid, end
}

// readTransfer hides the token in the message that lies between two offsets.
func readTransfer(l *parsers.Login, from, to int) parsers.Outcome {
	l.At = from
	message := l.Take(to - from)

	switch mark := markEnd(message, tokenMarks); {
	case mark > 0:
		l.At = from + mark
		valueSection := []byte{codeDescribed, codeUlong8, 0x77} // The token is the message's value (3.2.8).
		if i := bytes.Index(message[mark:], valueSection); i >= 0 {
			l.Take(i + len(valueSection))
			dataLength(l)
		}
		l.Hide(l.At, to)
	case markEnd(message, managementMarks) > 0: // The other requests and all responses hold no secret.
	case l.IsCut() && len(message) < markBytes:
		return parsers.NeedMore
	default:
		return parsers.Invalid
	}
	return l.End(to)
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
