package dialogue

import (
	"slices"
	"strings"
	"testing"

	"sheaf/engine/observe/reply"
)

// replyIn passes a response to a login in pieces of a size, until that has its reply.
func replyIn(request, response string, size int) reply.Reply {
	var l login
	l.addRequest([]byte(request))
	for piece := range slices.Chunk([]byte(response), size) {
		if r := l.addResponse(piece); r.Kind != reply.Pending {
			return r
		}
	}
	return reply.Reply{}
}

func TestResponseIsBounded(t *testing.T) {
	for length, want := range map[int]reply.Kind{maxReply - 1: reply.Pending, maxReply: reply.Accepts, maxReply + 1: reply.Accepts} {
		if got := replyIn(messages["NATS"], strings.Repeat("x", length), 1000).Kind; got != want {
			t.Errorf("%d bytes give the reply %d, want %d", length, got, want)
		}
	}
}

// The reply does not depend on how the bytes are split.
func FuzzLogin(f *testing.F) {
	f.Add(messages["CONNECT"], messages["REFUSAL5"])
	f.Add(messages["NATS"], messages["INFO"]+messages["-ERR"])
	f.Add(messages["AMQP"], messages["Tune"]+messages["Close403"])
	f.Add(messages["AMQP1"], messages["AMQP1"]+messages["sasl-auth"])
	f.Add(messages["STOMP"], messages["ERROR"])
	f.Add(messages["GET"], messages["403"])
	f.Add(messages["GET"], messages["101"]+messages["Close"])
	f.Fuzz(func(t *testing.T, request, response string) {
		if whole, split := replyIn(request, response, maxReply), replyIn(request, response, 1); whole != split {
			t.Errorf("the reply is %v, and %v in pieces", whole, split)
		}
	})
}
