package nats

import (
	"bytes"

	"sheaf/parsers"
)

// fields marks a message's per-flow fields in sp, in order of offset, and returns its topic.
func (hdr *header) fields(b []byte, sp *parsers.Span) (topic []byte) {
	subject := hdr.field(b, hdr.subject)
	reply := hdr.field(b, hdr.reply)
	switch hdr.name {
	case UNSUB:
		addNumber(sp, b, hdr.args[hdr.sid], counterOtherSID, 1)
	case SUB:
		if isInbox(subject) {
			addInbox(sp, b, hdr.args[hdr.subject])
		}
		addNumber(sp, b, hdr.args[hdr.sid], counterSID, 1)
	case PUB, HPUB:
		if isAck(subject) {
			sp.Class = parsers.ClassAck
			return addAck(sp, b, hdr.args[hdr.subject])
		}
		if isInbox(reply) {
			addInbox(sp, b, hdr.args[hdr.reply])
		}
		return label(subject)
	case MSG, HMSG:
		counter := uint8(counterSID)
		if last := subject[len(subject)-1]; (last^byte(len(subject)))&1 != 0 {
			counter = counterOtherSID
		}
		if isInbox(subject) {
			addInbox(sp, b, hdr.args[hdr.subject])
		}
		addNumber(sp, b, hdr.args[hdr.sid], counter, 0)
		if isAck(reply) {
			addAck(sp, b, hdr.args[hdr.reply])
		}
		return label(subject)
	}
	return nil
}

// label returns the topic for a subject: the first token of an inbox, and otherwise the whole subject.
func label(subject []byte) []byte {
	if isInbox(subject) {
		if dot := bytes.IndexByte(subject, '.'); dot > 0 {
			return subject[:dot]
		}
	}
	return subject
}

// addNumber marks a sid as a per-flow field. A sid is usually a number, but may be a short text.
func addNumber(sp *parsers.Span, b []byte, a arg, counter, step uint8) {
	switch {
	case parsers.IsDecimal(a.of(b)):
		sp.AddHole(int(a.off), int(a.len), parsers.HoleDecimal, counter, step)
	case a.len <= parsers.MaxHoleText:
		sp.AddHole(int(a.off), int(a.len), parsers.HoleText, textSID, 0)
	}
}

// isInbox reports whether a subject starts with _INBOX, which includes custom inbox prefixes that start that way.
// The caller checks that more tokens follow.
func isInbox(s []byte) bool {
	const prefix = "_INBOX"
	return len(s) > len(prefix) && s[0] == '_' && string(s[:len(prefix)]) == prefix
}

// addInbox marks the client's own inbox as a per-flow field, unless the subject has only one token. An inbox that
// is shared by all of a client's requests ends in a per-request token. That token is marked too if it is a number,
// which is assumed to count up. A random token stays in the body.
func addInbox(sp *parsers.Span, b []byte, a arg) {
	s := a.of(b)
	first := bytes.IndexByte(s, '.')
	if first < 0 {
		return
	}
	last := bytes.LastIndexByte(s, '.')
	tail := s[last+1:]
	if first == last {
		last = len(s)
		tail = nil
	}
	if last > parsers.MaxHoleText {
		return
	}
	sp.AddHole(int(a.off), last, parsers.HoleText, textInbox, 0)
	if parsers.IsDecimal(tail) {
		sp.AddHole(int(a.off)+last+1, len(tail), parsers.HoleDecimal, counterSequence, 1)
	}
}

const ackPrefix = "$JS.ACK."

// isAck reports whether a subject is a JetStream acknowledgement.
func isAck(s []byte) bool {
	return len(s) > len(ackPrefix) && s[0] == '$' && string(s[:len(ackPrefix)]) == ackPrefix
}

// addAck marks the per-flow fields of a JetStream acknowledgement subject, and returns the subject up to the
// stream name as its topic. The tokens are
//
//	$JS.ACK.[domain.account.]stream.consumer.delivered.stream seq.consumer seq.time.pending[.random]
//
// The stream sequence and the time are not marked, because they are the same for every consumer of the message
// (ADR-15 of the NATS architecture).
func addAck(sp *parsers.Span, b []byte, a arg) (name []byte) {
	from := int(a.off)
	end := int(a.off + a.len)
	b = b[:end]
	at := from + len(ackPrefix)
	var k ack
	if k.read(b, at) != end { // This is not the short form, which has seven tokens after the prefix.
		if n := bytes.Count(b[at:], []byte{'.'}) + 1; n < 9 || n > 11 {
			return b[from:]
		}
		at = k.read(b, token(b, token(b, at)+1)+1)
		if at == 0 || (at < end && b[at] != '.') {
			return b[from:]
		}
	}
	if n := k.consumer - k.stream - 1; n > 0 && n <= parsers.MaxHoleText {
		sp.AddHole(k.stream+1, n, parsers.HoleText, textConsumer, 0)
	}
	sequence := &k.numbers[2]
	pending := &k.numbers[4]
	sp.AddHole(sequence.from, sequence.to-sequence.from, parsers.HoleDecimal, counterSequence, 1)
	sp.AddHole(pending.from, pending.to-pending.from, parsers.HoleDecimal, counterPending, 0)
	return b[from:k.stream]
}

// An ack holds the token positions of a JetStream acknowledgement subject, from the stream name on.
type ack struct {
	stream, consumer int // the end offsets of these two tokens
	numbers          [5]struct{ from, to int }
}

// read finds the tokens from offset at on, and returns the end of the last one. It returns 0 if they do not have
// the expected form.
func (k *ack) read(b []byte, at int) (end int) {
	k.stream = token(b, at)
	k.consumer = token(b, k.stream+1)
	at = k.consumer
	for i := range k.numbers {
		n := &k.numbers[i]
		n.from = at + 1
		at = parsers.DecimalEnd(b, n.from)
		if at == n.from || b[n.from-1] != '.' {
			return 0
		}
		n.to = at
	}
	return at
}

// token returns the offset of the dot that ends the subject token at b[at:], or len(b).
func token(b []byte, at int) int { return parsers.TokenEnd(b, at, 0, '.') }
