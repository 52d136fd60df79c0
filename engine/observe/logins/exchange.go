package logins

import (
	"bytes"
	"slices"
	"time"

	"sheaf/engine/observe/reply"
	"sheaf/parsers"
	"sheaf/parsers/resp"
	"sheaf/parsers/tls"
)

// An exchange is what the hosts' bytes show of a connection whose login cannot be read.
type exchange struct {
	lastWord lastWord
	// isCheck is set if the client's first request has only tested whether the server is alive.
	isCheck bool
	// unanswered counts the client's bytes since the server's last answer.
	unanswered int
	// answeredAt is the time of that answer, and lateAnswerAt that of the last one after a long silence.
	answeredAt, lateAnswerAt time.Duration
}

// A lastWord is what the server's latest answer on a connection has shown.
type lastWord struct {
	kind       wordKind
	httpStatus uint16 // httpStatus is 0 unless the answer was a response of HTTP.
}

type wordKind uint8

const (
	wordUnknown wordKind = iota
	wordSuccess
	wordError
)

// checkRequests are the beginnings of HTTP's requests for nothing in particular.
var checkRequests = [][]byte{[]byte("HEAD "), []byte("OPTIONS "), []byte("GET / ")}

// noteRequest looks at the client's first packet.
func (t *Table) noteRequest(c *conn, p *Packet) {
	isPing := len(p.Spans) > 0 && t.protocols.isRedis(&p.Spans[0]) && resp.Name(p.Spans[0].Name) == resp.PING
	beginsWith := func(start []byte) bool { return bytes.HasPrefix(p.Payload, start) }
	c.exchange.isCheck = isPing || slices.ContainsFunc(checkRequests, beginsWith)
}

// noteWord records whether a piece of the server's bytes begins an error or another answer, if that shows.
func (t *Table) noteWord(c *conn, m *piece) {
	if t.protocols.isRedis(m.Span) {
		switch {
		case m.At > 0:
		case resp.Name(m.Name) == resp.Failed:
			c.exchange.lastWord = lastWord{kind: wordError}
		default:
			c.exchange.lastWord = lastWord{kind: wordSuccess}
		}
		return
	}

	// Clients poll for what does not exist yet, so "Not Found" is an ordinary answer (RFC 9110 section 15.5).
	const (
		firstError = 400
		notFound   = 404
	)
	switch code := reply.HTTPStatus(m.bytes); {
	case code == 0:
	case code < firstError, code == notFound:
		c.exchange.lastWord = lastWord{wordSuccess, code}
	default:
		c.exchange.lastWord = lastWord{wordError, code}
	}
}

func (p *protocols) isRedis(s *parsers.Span) bool {
	return s.Protocol != parsers.Opaque && s.Protocol == p.resp
}

// noteTurn follows a host's new bytes, which are borrowed for the call. An alert of TLS is no answer.
func (t *Table) noteTurn(now time.Duration, c *conn, from host, b []byte) {
	e := &c.exchange
	switch {
	case from == theClient:
		e.unanswered += len(b)
	case c.transport != TLS || indexOfAlert(b) != 0:
		if now-max(e.answeredAt, c.spokeAt) >= t.ackTimeout() {
			e.lateAnswerAt = now
		}
		e.answeredAt = now
		e.unanswered = 0
	}
}

// isRefusedCheck reports whether a health check has been refused. That shows a live server, so such checks often have
// no password.
func (e *exchange) isRefusedCheck() bool {
	const firstServerError = 500
	return e.isCheck && e.lastWord.kind == wordError && e.lastWord.httpStatus < firstServerError
}

// hasClientGoneOn reports whether the client has sent more than a close after the server's last answer. A client that is
// refused stops there.
func (c *conn) hasClientGoneOn() bool {
	const alert12 = tls.HeadLen + 8 + 2 + 16 // This is an alert with AES-GCM (RFC 5288 section 3).
	if c.transport == TLS {
		return c.exchange.unanswered > alert12
	}
	return c.exchange.unanswered > 0
}

// wasLongPoll reports whether a closed connection has lasted only until the server had its answer.
func (c *conn) wasLongPoll() bool {
	return c.exchange.lateAnswerAt != 0 && c.closedAt-c.exchange.lateAnswerAt < time.Second
}
