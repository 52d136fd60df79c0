package reply

import (
	"bytes"
	"strings"
)

// The errors of NATS have no numbers, so these codes stand for their texts.
const (
	NATSOther = iota
	NATSAuthorization
	NATSExpired
	NATSPublishDenied
	NATSSubscriptionDenied
	NATSTimeout
	NATSFull
	NATSNeedsTLS
	NATSMaxPayload
	NATSSlowConsumer
)

// natsErrors lists parts of the texts. The first that matches counts.
var natsErrors = [...]struct {
	text string
	kind Kind
	code uint16
}{
	{"PERMISSIONS VIOLATION FOR SUBSCRIPTION", Denies, NATSSubscriptionDenied},
	{"PERMISSIONS VIOLATION", Denies, NATSPublishDenied},
	{"AUTHORIZATION VIOLATION", Denies, NATSAuthorization},
	{"AUTHENTICATION EXPIRED", Denies, NATSExpired},
	{"AUTHENTICATION REVOKED", Denies, NATSExpired},
	{"AUTHENTICATION TIMEOUT", Rejects, NATSTimeout},
	{"CONNECTIONS EXCEEDED", Rejects, NATSFull},
	{"TLS REQUIRED", Rejects, NATSNeedsTLS},
	{"MAXIMUM PAYLOAD", Rejects, NATSMaxPayload},
	{"SLOW CONSUMER", Rejects, NATSSlowConsumer},
}

// isNATS reports whether a client begins with the CONNECT of NATS, and not with that of HTTP or STOMP.
func isNATS(request []byte) bool {
	const name = "CONNECT"
	hasName := len(request) > len(name) && bytes.EqualFold(request[:len(name)], []byte(name))
	return hasName && bytes.HasPrefix(bytes.TrimLeft(request[len(name):], " \t"), []byte("{"))
}

// IsNATSGreeting reports whether a server that speaks first is one of NATS. If it has reached its connection limit,
// its refusal follows before the client has sent anything.
func IsNATSGreeting(response []byte) bool { return bytes.HasPrefix(response, []byte("INFO ")) }

// NextNATSOperation returns the first word of the line at the start of b in upper case, and the line's length.
// The length is zero if the line is incomplete.
func NextNATSOperation(b []byte) (name string, n int) {
	n = bytes.IndexByte(b, '\n') + 1
	if n == 0 {
		return "", 0
	}
	return strings.ToUpper(string(b[:bytes.IndexAny(b, " \t\r\n")])), n
}

// nextNATS reads one line. An INFO says nothing about the login.
func nextNATS(b []byte) (_ Reply, n int) {
	name, n := NextNATSOperation(b)
	switch name {
	case "+OK", "PING", "PONG", "MSG", "HMSG":
		return Reply{Kind: Accepts}, n
	case "-ERR":
		return judgeNATSError(strings.ToUpper(string(b[:n]))), n
	}
	return Reply{}, n
}

func judgeNATSError(line string) Reply {
	for _, e := range natsErrors {
		if strings.Contains(line, e.text) {
			return Reply{e.kind, Reason{NATS, e.code}}
		}
	}
	return Reply{Rejects, Reason{NATS, NATSOther}}
}
