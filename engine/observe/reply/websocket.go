package reply

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"errors"
	"io"
	"strconv"

	"sheaf/parsers"
	"sheaf/parsers/websocket"
)

// FirstCloseCode is the lowest code of a Close frame (RFC 6455 section 7.4.2). HTTP's statuses are lower.
const FirstCloseCode = 1000

// Forbidden is the HTTP status 403, with which a server refuses an upgrade from an address that it does not admit.
var Forbidden = Reason{WebSocket, 403}

// IsHTTP reports whether the reason is the status of a refused upgrade.
func (r Reason) IsHTTP() bool { return r.Protocol == WebSocket && r.Code < FirstCloseCode }

// IsRedirect reports whether the reason is an HTTP status that sends the client to another URL (RFC 9110 section 15.4).
func (r Reason) IsRedirect() bool { return r.IsHTTP() && r.Code/100 == 3 }

// CloseReason returns the reason in the payload of a Close frame, or zero if it has none (RFC 6455 section 5.5.1).
func CloseReason(payload []byte) Reason {
	if len(payload) < 2 || binary.BigEndian.Uint16(payload) < FirstCloseCode {
		return Reason{}
	}
	return Reason{WebSocket, binary.BigEndian.Uint16(payload)}
}

// These describe the start of a response (RFC 9112 section 4).
const (
	httpVersion = "HTTP/1."
	statusAt    = len("HTTP/1.1 ")
	statusEnd   = len("HTTP/1.1 403")
)

// HTTPStatus returns the status of the response with which b begins, or 0 if b begins with none.
func HTTPStatus(b []byte) uint16 {
	if len(b) < statusEnd || !bytes.HasPrefix(b, []byte(httpVersion)) {
		return 0
	}
	status, _ := strconv.ParseUint(string(b[statusAt:statusEnd]), 10, 16) // After an error, that is 0.
	return uint16(status)
}

// nextHTTP reads the response to an upgrade (RFC 6455 section 4.2.2). The status alone decides a refusal.
func nextHTTP(b []byte) (_ Reply, n int) {
	const firstFinal = 200
	known := min(len(b), len(httpVersion))
	switch {
	case !bytes.HasPrefix(b, []byte(httpVersion[:known])):
		return Reply{Kind: Foreign}, 0
	case len(b) < statusEnd:
		return Reply{}, 0
	}
	if status := HTTPStatus(b); status >= firstFinal {
		return Reply{Rejects, Reason{WebSocket, status}}, 0
	}

	_, n, err := websocket.Parse(b)
	if err != nil {
		return unparsed(err), 0
	}
	return Reply{Kind: Opens}, n
}

// checkUpgrade reports whether a GET request asks for a WebSocket. The answer is valid only if the request is complete.
func checkUpgrade(request []byte) (isUpgrade, isComplete bool) {
	_, _, err := websocket.Parse(request)
	return err == nil, !errors.Is(err, parsers.ErrCut)
}

// allowsCompression reports whether the response to an upgrade lets both hosts compress their messages (RFC 7692).
func allowsCompression(response []byte) bool {
	return bytes.Contains(response, []byte("permessage-deflate"))
}

// inflate returns up to limit bytes of a host's first message, if that is compressed. The message lacks the end of a
// DEFLATE stream (RFC 7692 section 7.2.1), so an error is expected after its content.
func inflate(message []byte, limit int64) []byte {
	content, _ := io.ReadAll(io.LimitReader(flate.NewReader(bytes.NewReader(message)), limit))
	return content
}
