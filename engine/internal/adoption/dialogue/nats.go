package dialogue

import (
	"bytes"
	"iter"
	"strings"

	"sheaf/engine/internal/adoption/greeting"
)

// This file parses the login of NATS.

// isNATS reports whether a client begins with the CONNECT of NATS, and not with that of HTTP or STOMP.
func isNATS(request []byte) bool {
	const name = "CONNECT"
	hasName := len(request) > len(name) && bytes.EqualFold(request[:len(name)], []byte(name))
	return hasName && bytes.HasPrefix(bytes.TrimLeft(request[len(name):], " \t"), []byte("{"))
}

// operations yields the first word of each complete line, and the line. Both are in upper case.
func operations(b []byte) iter.Seq2[string, string] {
	return func(yield func(name, line string) bool) {
		for line := range strings.Lines(strings.ToUpper(string(b))) {
			if !strings.HasSuffix(line, "\n") || !yield(line[:strings.IndexAny(line, " \t\r\n")], line) {
				return
			}
		}
	}
}

// classifyNATS returns the kind of a NATS client's first bytes. Libraries send a PING after their CONNECT,
// because nothing else makes the server confirm a login.
func classifyNATS(request []byte) greeting.Kind {
	var pings, publishes bool
	for name := range operations(request) {
		pings = pings || name == "PING"
		publishes = publishes || name == "PUB" || name == "HPUB"
	}
	switch {
	case publishes && pings:
		return greeting.Pipelined
	case publishes:
		return greeting.Opaque
	}
	return greeting.Login
}

// judgeNATS reads what a server has sent after a CONNECT. A further INFO says nothing about the login.
func judgeNATS(response []byte) reply {
	for name, line := range operations(response) {
		switch name {
		case "+OK", "PING", "PONG", "MSG", "HMSG":
			return replyAccepts
		case "-ERR":
			return judgeNATSError(line)
		}
	}
	return replyPending
}

func judgeNATSError(line string) reply {
	for _, text := range [...]string{
		"AUTHORIZATION VIOLATION",
		"PERMISSIONS VIOLATION",
		"AUTHENTICATION EXPIRED",
		"AUTHENTICATION REVOKED",
	} {
		if strings.Contains(line, text) {
			return replyDenies
		}
	}
	return replyRejects
}

// judgeNATSGreeting reads what a server has sent before the client's first bytes.
// A server that has reached its connection limit sends its refusal at that point.
func judgeNATSGreeting(response []byte) reply {
	if bytes.HasPrefix(response, []byte("INFO ")) && judgeNATS(response) == replyRejects {
		return replyRejects
	}
	return replyPending
}
