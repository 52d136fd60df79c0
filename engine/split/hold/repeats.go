package hold

import (
	"maps"
	"net/netip"
	"time"

	"github.com/cespare/xxhash/v2"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/parsers"
)

const (
	// maxSources is how many sources are followed. Further ones are ignored until others fall idle.
	maxSources = 1024
	// idleTime is the silence after which a source can be evicted, and the pause after a trial without a reply.
	idleTime = time.Hour
	// trialLength is how many messages a trial sends promptly, including the repeat that begins it.
	trialLength = 2
	// minRepeats is how many repeats it takes to rule out chance, with a passed trial between each two.
	minRepeats = 3
)

// Repeats finds the hosts that time out while their message is held, and send it again as a new one.
// The flows of one peer share it, because many clients reconnect first. The zero value is ready for use.
//
// Such a repeat looks like a sensor's unchanged reading, so equal payloads only begin a trial, in which
// the source's messages are not held. A host that had timed out then stops repeating and changes its
// rhythm. A sensor carries on as before, and is not tried again.
// A host is missed if it gives up without a repeat, changes the payload when it repeats, repeats a whole
// batch at its usual time, or also sends equal readings on the same topic.
//
//	watching --a held message is repeated--> on trial --new messages in another rhythm--> watching
//	    |                                       |
//	    | a message is not repeated, although   | a message is repeated,
//	    | it was held for as long               | or the rhythm stays
//	    +---------------> cleared <-------------+
type Repeats struct {
	sources map[sourceKey]*source
	window  time.Duration // window is the ConfirmWindow under which the sources were observed.
	sweepAt time.Duration // sweepAt is the earliest time for the next search for idle sources.
}

type sourceKey struct {
	host  netip.Addr
	topic uint64
}

// find returns a source, or nil if it is new and there is no room.
func (r *Repeats) find(now time.Duration, key sourceKey, window time.Duration) *source {
	if window != r.window {
		*r = Repeats{sources: make(map[sourceKey]*source), window: window}
	}
	if s := r.sources[key]; s != nil {
		return s
	}
	if len(r.sources) == maxSources && now >= r.sweepAt {
		maps.DeleteFunc(r.sources, func(_ sourceKey, s *source) bool { return now-s.last.at >= idleTime })
		r.sweepAt = now + time.Minute
	}
	if len(r.sources) == maxSources {
		return nil
	}
	s := &source{timeout: window}
	r.sources[key] = s
	return s
}

// A sample describes one confirmed message.
type sample struct {
	at         time.Duration
	payload    uint64        // payload is a hash.
	held       bool          // held is set if it could wait for long enough that a host may time out.
	blocked    bool          // blocked is set if its host seems to have waited for the previous reply.
	answeredAt time.Duration // answeredAt is when its host next received something, or 0.
}

// A source is one host's messages on one topic.
type source struct {
	last         sample
	timeout      time.Duration // timeout is the wait that led to the last repeat, or else the window.
	clearedUntil time.Duration
	trial        trial

	suspected, proven int // These count its repeats. The proven ones are a part of the suspected ones.
}

// A trial tests whether a source behaves differently when its messages are not held.
type trial struct {
	left    int           // left counts the messages that it has yet to see. It is 0 outside a trial.
	gap     time.Duration // gap is the time from the held message to its repeat.
	offbeat bool          // offbeat is set once a message has followed after a clearly different gap.
}

func (s *source) onTrial() bool { return s.trial.left > 0 }

// observe takes the source's next message, and returns how many more repeats are now proven.
func (s *source) observe(m sample) int {
	if s.last.answeredAt == 0 && m.at-s.last.at < blockedGap {
		return 0 // The first message of a burst stands for all of it.
	}
	before := s.proven
	switch {
	case m.at < s.clearedUntil:
	case s.onTrial():
		s.followPrompt(m)
	case s.last.held:
		s.followHeld(m)
	}
	s.last = m
	return s.proven - before
}

// followHeld judges the message that follows a held one.
func (s *source) followHeld(m sample) {
	gap := m.at - s.last.at
	waited := gap
	if s.last.answeredAt != 0 {
		waited = s.last.answeredAt - s.last.at
	}
	switch {
	case m.payload != s.last.payload:
		if waited >= s.timeout {
			s.clear(stream.Never)
		}
	case gap >= keepalive.MinRetry && !m.blocked:
		s.timeout = max(waited, keepalive.MinRetry)
		s.trial = trial{left: trialLength, gap: gap}
		s.suspected++
		if s.suspected >= minRepeats {
			s.proven = s.suspected
		}
	}
}

// followPrompt judges the message that follows one of a trial.
func (s *source) followPrompt(m sample) {
	t := &s.trial
	gap := m.at - s.last.at
	hasBacklog := t.left == trialLength && m.blocked && gap < t.gap/2
	t.offbeat = t.offbeat || (gap-t.gap).Abs() > t.gap/4
	t.left--
	switch {
	case s.last.answeredAt == 0: // The link may be down, or the protocol has no replies.
		s.clear(m.at + idleTime)
	case m.payload == s.last.payload, t.left == 0 && !t.offbeat:
		s.clear(stream.Never)
	case hasBacklog: // The host has acted on the prompt reply, and had not done so on the late one.
		s.proven = s.suspected
	}
}

// clear drops the suspicion, and raises no new one until the given time.
func (s *source) clear(until time.Duration) {
	s.clearedUntil = until
	s.trial = trial{}
	s.suspected = s.proven
}

// hashPayload hashes the body of a span whose bytes are b. It leaves out the header, because a repeat
// has a new identifier or reply subject.
func hashPayload(span *parsers.Span, b []byte) uint64 {
	body := b[span.Body:]
	mask := span.Holes[0]
	if span.NumHoles == 0 || mask.Kind != parsers.HoleMask {
		return xxhash.Sum64(body)
	}
	var (
		digest xxhash.Digest
		buffer [256]byte // Its length is a multiple of the key's, so the phase stays the same.
	)
	digest.Reset()
	phase := (mask.Phase + uint8(span.Body-mask.Off-mask.Len)) & 3
	for len(body) > 0 {
		n := min(len(body), len(buffer))
		_, _ = digest.Write(parsers.Mask(buffer[:0], body[:n], mask.Key, phase)) // It cannot fail.
		body = body[n:]
	}
	return digest.Sum64()
}
