package dialogue

import (
	"sheaf/engine/observe/reply"
)

// classifyNATS returns the kind of a NATS client's first bytes. Libraries send a PING after their CONNECT,
// because nothing else makes the server confirm a login.
func classifyNATS(request []byte) Greeting {
	var pings, publishes bool
	for name, n := reply.NextNATSOperation(request); n > 0; name, n = reply.NextNATSOperation(request) {
		pings = pings || name == "PING"
		publishes = publishes || name == "PUB" || name == "HPUB"
		request = request[n:]
	}
	switch {
	case publishes && pings:
		return GreetingPipelined
	case publishes:
		return GreetingOpaque
	}
	return GreetingLogin
}

// judgeNATSGreeting reads what a server has sent before the client's first bytes.
// A server that has reached its connection limit sends its refusal at that point.
func judgeNATSGreeting(response []byte) reply.Reply {
	if r := reply.NATS.Judge(response); reply.IsNATSGreeting(response) && r.Kind == reply.Rejects {
		return r
	}
	return reply.Reply{}
}
