package splitmodel

import (
	"time"

	"sheaf/parsers"
)

// A client's message counts as a reaction to an answer if it follows within a small part of the time that the answer has
// taken. A client that sends by its own clock rarely meets that moment. These bound the gap, for a server nearby and for
// a slow one.
const (
	minReaction  = time.Millisecond
	maxReaction  = 50 * time.Millisecond
	reactionPart = 8
)

// turns finds out whether a client sends each message only after the answer to the one before, as Telegraf does at QoS 1.
// No window can batch such messages. The zero value is ready for use.
type turns struct {
	// kind is the type of the client's first message. Other types can be the further parts of a message, as in AMQP.
	kind    uint8
	hasKind bool
	// unanswered counts the messages since the last answer.
	unanswered int
	// sendsFreely is set for good once two messages have been under way together.
	sendsFreely bool
	// wroteAt is the time of the client's last write. A message before reactsUntil reacts to the last answer.
	wroteAt, reactsUntil time.Duration
}

// scanned takes a span of a client's message.
func (t *turns) scanned(span *parsers.Span) {
	if span.Event == nil || !span.Front.Identifies(span.At) {
		return
	}
	if !t.hasKind {
		t.kind = span.Name
		t.hasKind = true
	}
	if span.Name == t.kind {
		t.unanswered++
	}
	t.sendsFreely = t.sendsFreely || t.unanswered > 1
}

// wrote takes a write of the client, whose spans have been scanned. It reports whether the client has waited for the
// server's last answer.
func (t *turns) wrote(at time.Duration) (hasWaited bool) {
	hasWaited = !t.sendsFreely && at < t.reactsUntil
	t.wroteAt = at
	t.reactsUntil = 0
	return hasWaited
}

// answered takes a write that the server has made after it had received all of the client's.
func (t *turns) answered(at time.Duration) {
	t.unanswered = 0
	t.reactsUntil = at + min(max((at-t.wroteAt)/reactionPart, minReaction), maxReaction)
}
