package hold

import (
	"bytes"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"sheaf/parsers"
	"sheaf/parsers/nats"
)

const (
	// maxInboxes is how many requesters' inboxes a flow remembers.
	maxInboxes = 64
	// doubtTime is how long every message counts as a reply after an inbox was evicted or could not
	// be read. Requesters rarely wait longer.
	doubtTime = time.Minute
)

// natsRequests follows the requests that a NATS client or server has been given, to recognise its replies.
type natsRequests struct {
	key     parsers.FlowKey
	scanner scanner
	spans   []parsers.Span

	inboxes    []inbox // inboxes is ordered by last use.
	doubtUntil time.Duration
	pulls      bool // pulls is set once a JetStream consumer has asked the host for messages.

	// hasUnreadable is set once the host has been given bytes that the client protocol does not have, and
	// hasSubscription once it has been given a client's SUB.
	hasUnreadable, hasSubscription bool
}

// isLeaf reports whether the connection is that of a leaf node. A server sends messages only to a subscriber, and
// a leaf subscribes with LS+, which the scanner cannot read.
func (r *natsRequests) isLeaf() bool { return r.hasUnreadable && !r.hasSubscription }

// An inbox is a reply subject without its last token, which usually numbers the requests.
type inbox struct {
	hash   uint64
	usedAt time.Duration
}

// newNATSRequests takes the key of what the host sends.
func newNATSRequests(sent parsers.FlowKey) *natsRequests {
	return &natsRequests{key: parsers.FlowKey{Proto: sent.Proto, SrcPort: sent.DstPort, DstPort: sent.SrcPort}}
}

// scan reads the next bytes that the host is given.
func (r *natsRequests) scan(now time.Duration, p *Policy, b []byte) {
	r.spans = r.scanner.scan(p.registry, &r.key, b, r.spans[:0])
	for i := range r.spans {
		span := &r.spans[i]
		switch {
		case span.Protocol != p.nats: // It may be the leaf node protocol, or compressed.
			r.doubtUntil = now + doubtTime
			r.hasUnreadable = true
		case nats.Name(span.Name) == nats.SUB:
			r.hasSubscription = true
		case span.Class != parsers.ClassData || len(span.Event) == 0:
		case span.Front == parsers.FrontResumed: // The start of the control line is gone.
			r.doubtUntil = now + doubtTime
			r.pulls = r.pulls || isPull(span.Event)
		case span.At == 0:
			r.remember(now, replySubject(b[:span.Len], r.isLeaf()))
			r.pulls = r.pulls || isPull(span.Event)
		}
		b = b[span.Len:]
	}
	clear(r.spans)
	if cap(r.spans) > maxIdleSpans {
		r.spans = nil
	}
}

func (r *natsRequests) remember(now time.Duration, subject []byte) {
	if subject == nil || isSystemSubject(subject) {
		return
	}
	if i := r.find(subject); i >= 0 {
		r.inboxes = slices.Delete(r.inboxes, i, i+1)
	} else if len(r.inboxes) == maxInboxes {
		r.doubtUntil = max(r.doubtUntil, r.inboxes[0].usedAt+doubtTime)
		r.inboxes = slices.Delete(r.inboxes, 0, 1)
	}
	r.inboxes = append(r.inboxes, inbox{hash: hashInbox(subject), usedAt: now})
}

func (r *natsRequests) find(subject []byte) int {
	hash := hashInbox(subject)
	return slices.IndexFunc(r.inboxes, func(in inbox) bool { return in.hash == hash })
}

func hashInbox(subject []byte) uint64 {
	return xxhash.Sum64(subject[:lastToken(subject)])
}

// lastToken returns where the last token of a subject begins, or its length if it has only one.
func lastToken(subject []byte) int {
	if i := bytes.LastIndexByte(subject, '.'); i >= 0 {
		return i + 1
	}
	return len(subject)
}

// isReply reports whether somebody may be waiting for the message that span identifies. Its bytes are b.
func (r *natsRequests) isReply(now time.Duration, span *parsers.Span, b []byte) bool {
	if span.Class != parsers.ClassData || len(span.Event) == 0 {
		return false
	}
	// JetStream delivers a pulled message under its original subject, with a subject for the acknowledgement.
	isPulled := r.pulls && (span.At > 0 || bytes.HasPrefix(replySubject(b, r.isLeaf()), []byte("$JS.")))
	return now < r.doubtUntil || isPulled || r.find(span.Event) >= 0
}

// isPull reports whether a subject asks for a consumer's next messages. Its prefix depends on the
// JetStream domain and account.
func isPull(subject []byte) bool { return bytes.Contains(subject, []byte(".CONSUMER.MSG.NEXT.")) }

// isSystemSubject reports whether a subject is a default inbox or a part of the server's own API.
func isSystemSubject(subject []byte) bool {
	return bytes.HasPrefix(subject, []byte("_INBOX")) || bytes.HasPrefix(subject, []byte("$"))
}

// replySubject returns the reply subject of the message at the start of b, or nil. It is the optional
// word in "PUB subject [reply] size". MSG has a subscription before it, and the H forms have two sizes.
// A leaf node writes "HMSG subject reply sizes". Its other forms are unreadable, or count as requests anyway.
func replySubject(b []byte, isLeaf bool) []byte {
	const maxWords = 6
	line, _, _ := bytes.Cut(b, []byte("\n"))
	var words [maxWords][]byte
	n := 0
	for word := range bytes.FieldsSeq(line) {
		if n == maxWords {
			return nil
		}
		words[n] = word
		n++
	}
	if n == 0 {
		return nil
	}
	verb := words[0]
	position := 2
	sizes := 1
	if len(verb) > len("PUB") {
		sizes++
	}
	isDelivery := verb[len(verb)-1] == 'G' || verb[len(verb)-1] == 'g'
	isLeafForm := isLeaf && sizes == 2 && n == position+1+sizes
	if isDelivery && !isLeafForm {
		position++
	}
	if n <= position+sizes {
		return nil
	}
	return words[position]
}
