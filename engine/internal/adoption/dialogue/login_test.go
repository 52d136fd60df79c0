package dialogue

import (
	"slices"
	"strings"
	"testing"
)

// replyIn passes a response to a login in pieces of a size, until that has its reply.
func replyIn(request, response string, size int) reply {
	var l login
	l.addRequest([]byte(request))
	for piece := range slices.Chunk([]byte(response), size) {
		if r := l.addResponse(piece); r != replyPending {
			return r
		}
	}
	return replyPending
}

func TestResponseIsBounded(t *testing.T) {
	for length, want := range map[int]reply{maxReply - 1: replyPending, maxReply: replyAccepts, maxReply + 1: replyAccepts} {
		if got := replyIn(messages["NATS"], strings.Repeat("x", length), 1000); got != want {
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
	f.Add(messages["GET"], messages["101"]+messages["Close"])
	f.Fuzz(func(t *testing.T, request, response string) {
		if whole, split := replyIn(request, response, maxReply), replyIn(request, response, 1); whole != split {
			t.Errorf("the reply is %d, and %d in pieces", whole, split)
		}
	})
}
