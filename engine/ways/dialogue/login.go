package dialogue

import (
	"sheaf/engine/observe/reply"
)

// maxLogin and maxReply limit the bytes that are kept. A request that reaches maxLogin is assumed to contain more
// than a login, and a response that reaches maxReply counts as an acceptance.
const (
	maxLogin = 2 << 10
	maxReply = 8 << 10
)

// A login holds the plaintext of a connection until the server has decided. Its bytes are owned.
type login struct {
	request, response []byte
	kind              Greeting
}

// addRequest takes bytes of the client, which are borrowed for the call.
func (l *login) addRequest(b []byte) {
	if len(l.request) == 0 {
		l.response = nil // The server's greeting is no reply.
	}
	l.request = appendUpTo(l.request, b, maxLogin)
	l.kind = GreetingOf(l.request)
	if l.protocol() == reply.NATS {
		l.kind = classifyNATS(l.request)
	}
	if len(l.request) == maxLogin && l.kind != GreetingOpaque {
		l.kind = GreetingPipelined
	}
}

// addResponse takes bytes of the server, which are borrowed for the call.
func (l *login) addResponse(b []byte) reply.Reply {
	l.response = appendUpTo(l.response, b, maxReply)
	switch {
	case len(l.request) == 0:
		return judgeNATSGreeting(l.response)
	case !l.mayBeRefused():
		return reply.Reply{Kind: reply.Foreign}
	}

	r := l.protocol().Judge(l.response)
	if r.Kind == reply.Pending && len(l.response) == maxReply {
		return reply.Reply{Kind: reply.Accepts}
	}
	return r
}

func (l *login) protocol() reply.Protocol { return reply.ProtocolOf(l.request) }

func (l *login) isAMQP() bool { return l.protocol() == reply.AMQP09 || l.protocol() == reply.AMQP10 }

// mayBeRefused reports whether the request is in a protocol whose refusal can be read.
func (l *login) mayBeRefused() bool { return l.kind != GreetingOpaque || l.protocol() == reply.NATS }

// isUnanswered reports whether the request has a login that the server must answer, and no byte has come in reply.
func (l *login) isUnanswered() bool {
	return (l.kind == GreetingLogin || l.kind == GreetingPipelined) && len(l.response) == 0
}

// isWholeSession reports whether the client has sent a login and a message, and expects no
// acknowledgement from the server.
func (l *login) isWholeSession() bool {
	return !l.kind.IsRepeatable() && !l.isAMQP() && !awaitsBroker(l.request)
}

// release drops the bytes.
func (l *login) release() {
	l.request = nil
	l.response = nil
}

func appendUpTo(dst, b []byte, limit int) []byte {
	return append(dst, b[:min(len(b), limit-len(dst))]...)
}
