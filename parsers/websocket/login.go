package websocket

import (
	"bytes"

	"sheaf/parsers"
)

// publicFields lists the header fields of a request that hold no secret. Besides Authorization and Cookie, providers
// invent their own fields for tokens.
var publicFields = []string{
	"Host", "Upgrade", "Connection", "Origin", "User-Agent", "Pragma", "Cache-Control", "Content-Length",
	"Accept", "Accept-Encoding", "Accept-Language", "Sec-Fetch-Dest", "Sec-Fetch-Mode", "Sec-Fetch-Site",
	"Sec-WebSocket-Key", "Sec-WebSocket-Version", "Sec-WebSocket-Extensions", "Sec-WebSocket-Origin",
	"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Proto", "X-Real-IP", "Via",
}

// maxPublicWord is the length of the longest subprotocol or segment of a path that is not taken for a token.
const maxPublicWord = 12

// logins returns the description of the HTTP upgrade, whose Span.Name is given, and of an inner protocol's logins.
func logins(upgradeName uint8, inner parsers.Logins) parsers.Logins {
	return parsers.Logins{
		Has: func(sp *parsers.Span) bool {
			return sp.Name == upgradeName || (sp.Name < upgradeName && inner.Has != nil && inner.Has(sp))
		},
		Read: func(l *parsers.Login) parsers.Outcome {
			if http(l.Bytes) == faultHTTP && inner.Read != nil {
				return inner.Read(l)
			}
			return readUpgrade(l)
		},
	}
}

// readUpgrade implements [parsers.Logins.Read] for the HTTP upgrade.
func readUpgrade(l *parsers.Login) parsers.Outcome {
	var u upgrade
	if bad := parseUpgrade(l.Bytes, &u); bad != ok && bad != short {
		return parsers.Invalid
	}

	target, isRequest := bytes.CutPrefix(l.Line(), []byte("GET "))
	if isRequest {
		hideTarget(l, len("GET "), target)
	}

	for !l.IsCut() {
		at := l.At
		line := l.Line()
		if len(line) == 0 && !l.IsCut() {
			return parsers.Complete
		}

		name, value, _ := bytes.Cut(line, []byte(":"))
		value = bytes.TrimLeft(value, " \t")
		var isSecret bool
		switch {
		case parsers.IsOneOf(name, "Sec-WebSocket-Protocol"): // A browser can send a token in no other field.
			isSecret = l.IsCut() || publicWords(value, ",") < len(value)
		case isRequest:
			isSecret = !parsers.IsOneOf(name, publicFields...)
		default:
			isSecret = parsers.IsOneOf(name, "Set-Cookie")
		}
		if isSecret {
			l.HideValue(at, line, value)
		}
	}
	return parsers.NeedMore
}

// hideTarget hides the query of a request's URL, and its path from the first long segment on. rest is the request line
// from offset at.
func hideTarget(l *parsers.Login, at int, rest []byte) {
	target, _, hasEnded := bytes.Cut(rest, []byte(" "))
	path, _, hasQuery := bytes.Cut(target, []byte("?"))
	end := at + len(target)
	if !hasEnded {
		end++
	}
	if !hasEnded && !hasQuery { // The last segment may still grow.
		path = path[:bytes.LastIndexByte(path, '/')+1]
	}
	l.Hide(at+publicWords(path, "/"), end)
}

// publicWords returns the offset of the first word in a list that is long enough to be a token, or else the list's
// length.
func publicWords(list []byte, separator string) (n int) {
	for n < len(list) {
		word, _, _ := bytes.Cut(list[n:], []byte(separator))
		if len(bytes.TrimSpace(word)) > maxPublicWord {
			return n
		}
		n += len(word) + len(separator)
	}
	return len(list)
}
