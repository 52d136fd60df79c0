package aggregate

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
)

// openingBytes is how far into a connection its login is expected, unless a published message comes earlier.
const openingBytes = 8 << 10

// A loginWatch finds the passwords and tokens in one direction of a TCP connection. It follows a login across
// segments, so that only the secret is marked wherever the login is cut. Bytes that may belong to a login but cannot
// be read, as after a gap, count as secret. The zero value suits a connection whose SYN was not seen.
type loginWatch struct {
	begun     *partialLogin // begun is nil unless a login is being read, or a protocol is carried.
	secretEnd seqnum.Value  // secretEnd follows the last segment that had a secret. It is 0 if there was none.
	scanned   uint16        // scanned counts the bytes of the connection's opening, up to openingBytes.
	state     loginState
	isClient  bool // isClient is set if the flow has sent the first SYN, or a login.
}

// A loginState says what a loginWatch expects of the next bytes.
type loginState uint8

const (
	betweenLogins loginState = iota
	inFront                  // The bytes continue a header that is no login's so far.
	inLogin                  // The bytes continue a login that the flow's parser has recognised.
	inCandidate              // The bytes continue something else that has begun like a login.
	inUnreadable             // The bytes may continue a login whose start is missing or was too long.
)

// A secret is a run of bytes in a payload that must not be compared with those of other devices.
type secret struct {
	from, to int
	// account identifies the device behind a proxy, the user, the field and the piece. It is 0 if those are unknown.
	account uint64
	pieceOf *cutSecret // pieceOf is nil unless the bytes are only a piece of a secret.
}

// A secretFinder holds what the flows' watches share, and the secrets of the current segment.
type secretFinder struct {
	registry *parsers.Registry
	login    parsers.Login
	secrets  []secret
	long     longLogins
}

// A watchedSegment is a segment with its spans, which describe its payload after decryption and unmasking.
type watchedSegment struct {
	*parsers.Segment
	payload  []byte
	spans    []parsers.Span
	protocol parsers.ProtocolID // protocol is the one that the flow's parser has found or expects.
	client   uint64             // client identifies the device that a PROXY header names, or is 0.
}

// find returns the secrets of a flow's next segment, in order. They are borrowed until the next call.
func (f *secretFinder) find(w *loginWatch, seg watchedSegment) []secret {
	f.secrets = f.secrets[:0]
	if seg.Flags&parsers.FlagSYN != 0 {
		*w = loginWatch{isClient: seg.Flags&parsers.FlagACK == 0}
		if !w.isClient {
			w.scanned = openingBytes
		}
	}

	end := 0
	for i := range seg.spans {
		sp := &seg.spans[i]
		at := end + sp.Lead
		end += sp.Len
		isLogin := f.registry.IsLogin(sp)
		switch isSettled := w.state <= inFront && !w.isOpening() && w.carried() == parsers.Opaque; {
		case isSettled && !isLogin && !sp.Rescanned:
		case at >= end && (sp.Protocol == parsers.Opaque || sp.Rescanned): // The bytes only frame others.
		case sp.Rescanned:
			f.resent(w, &seg, sp, at, end)
		case !f.registry.Encrypted(sp.Protocol):
			f.follow(w, &seg, sp, at, end)
		}
		if at < end && !sp.Rescanned && w.state <= inFront {
			w.state = betweenLogins
			if sp.Front == parsers.FrontCut {
				w.state = inFront
			}
		}
	}
	f.login = parsers.Login{Secrets: f.login.Secrets} // The packet is only borrowed.

	if len(f.secrets) > 0 {
		segmentEnd := seqnum.Value(seg.Seq).Add(seqnum.Size(1 + len(seg.Payload())))
		if !w.precedesSecret(segmentEnd) {
			w.secretEnd = max(segmentEnd, 1)
		}
	}
	return f.secrets
}

func (w *loginWatch) isOpening() bool { return w.scanned < openingBytes }

// carried returns the protocol of a login that the flow's parser has taken for content, if another one may follow.
// Otherwise it returns Opaque.
func (w *loginWatch) carried() parsers.ProtocolID {
	if w.begun == nil {
		return parsers.Opaque
	}
	return w.begun.carried
}

// isInSecret reports whether the flow's bytes end inside a secret.
func (w *loginWatch) isInSecret() bool { return w.begun != nil && w.begun.cut != nil }

// precedesSecret reports whether a byte lies so shortly before the end of the last secret that it may be a part of it.
func (w *loginWatch) precedesSecret(seq seqnum.Value) bool {
	return w.secretEnd != 0 && seq.InRange(w.secretEnd-maxLoginBytes-openingBytes, w.secretEnd)
}

// resent takes a span of late or resent bytes, whose message occupies the payload from one offset up to another.
func (f *secretFinder) resent(w *loginWatch, seg *watchedSegment, sp *parsers.Span, at, end int) {
	isLogin := f.registry.IsLogin(sp)
	r := loginRead{bytes: seg.payload[at:end], at: at, client: seg.client}
	if isLogin && sp.At == 0 && f.read(sp.Protocol, &r) != parsers.Invalid {
		return
	}
	if isLogin || w.precedesSecret(seqnum.Value(seg.Seq).Add(1)) {
		f.secrets = append(f.secrets, secret{from: at, to: end})
	}
}

// follow is like resent, for new bytes.
func (f *secretFinder) follow(w *loginWatch, seg *watchedSegment, sp *parsers.Span, at, end int) {
	isLogin := f.registry.IsLogin(sp)
	w.enter(w.stateFor(f.registry, seg, sp, isLogin))
	if at >= end {
		return
	}

	isPastOpening := !w.isOpening()
	w.isClient = w.isClient || isLogin
	w.scanned = uint16(min(int(w.scanned)+end-at, openingBytes))

	if w.state == inLogin || w.state == inCandidate {
		protocol := parsers.Opaque
		if isLogin {
			protocol = sp.Protocol
			w.state = inLogin
		} else if isPastOpening {
			protocol = w.carried()
		}

		isComplete := f.continueLogin(w, protocol, loginRead{bytes: seg.payload[at:end], at: at, client: seg.client})
		if isComplete && f.login.IsLast {
			// The client has logged in, so the opening ends early.
			w.scanned = openingBytes
		} else if isComplete && w.carried() != f.login.Protocol && isContent(f.registry, sp) {
			// The flow's parser has taken this login for content, as in a protocol inside WebSocket. The protocol is
			// noted, so that a token that the client renews after the opening is still found.
			w.begun = &partialLogin{carried: f.login.Protocol}
		}
	}

	switch {
	case w.state == inUnreadable:
		f.secrets = append(f.secrets, secret{from: at, to: end})
	case w.state == betweenLogins && len(sp.Event) > 0 && !sp.EndsWithTopic() && !sp.Guessed:
		// A published message ends the opening. A guessed one does not, because after a gap the end of a login can look
		// like a message.
		w.scanned = openingBytes
	}
}

// stateFor returns the state in which a span of new bytes is read.
func (w *loginWatch) stateFor(reg *parsers.Registry, seg *watchedSegment, sp *parsers.Span, isLogin bool) loginState {
	isOpaque := sp.Protocol == parsers.Opaque
	isStart := !isOpaque && sp.At == 0
	isReading := w.state == inLogin || w.state == inCandidate
	isAfterGap := sp.Guessed && (isOpaque || isStart)
	followsFraming := sp.Front == parsers.FrontResumed && w.state == betweenLogins // Only WebSocket's header has come earlier.

	switch {
	case isLogin && (isStart || followsFraming):
		w.enter(betweenLogins) // This drops the bytes of an earlier message.
		return inLogin
	case isReading && !isAfterGap:
		return w.state
	case isLogin, isReading:
		return inUnreadable
	case !w.isOpening() && w.carried() != parsers.Opaque && isStart && isContent(reg, sp):
		return inCandidate // The client may renew its token.
	case !w.isOpening():
		return betweenLogins
	case w.state == inUnreadable && (sp.Guessed || !isStart):
		return inUnreadable
	case sp.Guessed && w.isClient && reg.HasLogins(seg.protocol):
		return inUnreadable
	case isOpaque && w.scanned == 0, isStart && sp.Front == parsers.FrontCut:
		return inCandidate // The parser cannot name these bytes yet.
	case isStart && isContent(reg, sp):
		return inCandidate // WebSocket carries protocols that its parser does not follow.
	}
	return betweenLogins
}

// isContent reports whether a span's message carries an application's data, with or without a topic.
func isContent(reg *parsers.Registry, sp *parsers.Span) bool {
	return slices.Contains(reg.Protocol(sp.Protocol).Content, sp.Name)
}

// enter changes the state.
func (w *loginWatch) enter(state loginState) {
	if state == inUnreadable && w.state != inUnreadable {
		w.scanned = 0 // The state lasts for another opening at most.
	}
	if state != inLogin && state != inCandidate && w.begun != nil {
		w.begun = w.begun.emptied()
	}
	w.state = state
}

// continueLogin reads the next bytes of a login, and reports whether they complete it. r describes only those bytes.
func (f *secretFinder) continueLogin(w *loginWatch, protocol parsers.ProtocolID, r loginRead) (isComplete bool) {
	switch b := w.begun; {
	case b == nil:
	case b.isEvicted:
		w.enter(inUnreadable)
		return false
	case len(b.bytes) > 0:
		r.known = len(b.bytes)
		r.cut = b.cut
		b.bytes = append(b.bytes, r.bytes...)
		r.bytes = b.bytes
	}

	outcome := f.read(protocol, &r)
	switch {
	case outcome == parsers.Invalid && w.state == inLogin:
		// The flow's parser has recognised a login, so its bytes may be secret wherever they are. An invalid candidate
		// was simply no login.
		w.enter(inUnreadable)
	case outcome != parsers.NeedMore:
		w.enter(betweenLogins)
	case len(r.bytes) > maxLoginBytes:
		// The caller now marks the whole span as secret, which replaces the parts that were found in it.
		f.forgetFrom(r.at)
		w.enter(inUnreadable)
	default:
		f.keep(w, &r)
	}
	return outcome == parsers.Complete
}

// keep saves a login that continues in a later span.
func (f *secretFinder) keep(w *loginWatch, r *loginRead) {
	if w.begun == nil {
		w.begun = new(partialLogin)
	}
	if r.known == 0 {
		w.begun.bytes = append(w.begun.bytes, r.bytes...)
	}
	w.begun.cut = r.cut

	if r.known <= longLoginBytes && len(r.bytes) > longLoginBytes {
		f.long.add(w.begun)
	}
}

// forgetFrom removes the secrets from an offset of the payload on.
func (f *secretFinder) forgetFrom(at int) {
	f.secrets = slices.DeleteFunc(f.secrets, func(s secret) bool { return s.from >= at })
}

// A loginRead is what has arrived of a login, up to the end of the current span.
type loginRead struct {
	bytes  []byte     // bytes is borrowed for the segment.
	known  int        // known counts the bytes that were in earlier spans.
	at     int        // at is the offset of the other bytes in the payload.
	client uint64     // client is that of the watchedSegment.
	cut    *cutSecret // cut is the secret inside which the known bytes end, or nil. read updates it for all bytes.
}

// read parses a login, and adds the secrets among its new bytes.
func (f *secretFinder) read(protocol parsers.ProtocolID, r *loginRead) parsers.Outcome {
	outcome := f.registry.ReadLogin(protocol, r.bytes, &f.login)
	if outcome == parsers.Invalid {
		return outcome
	}

	user := xxhash.Sum64(f.login.User) ^ r.client*0x9e3779b97f4a7c15
	earlier := r.cut
	earlierEnd := r.known // Only the new bytes may show that the secret has ended with the known ones.
	r.cut = nil
	for i, s := range f.login.Secrets {
		if s.To <= r.known {
			continue
		}

		part := secret{from: r.at + max(s.From, r.known) - r.known, to: r.at + min(s.To, len(r.bytes)) - r.known}
		switch {
		case s.From < r.known && earlier != nil:
			earlier.from = min(earlier.from, s.From)
			earlierEnd = s.To
			part.pieceOf = earlier
		case s.From < r.known, s.To > len(r.bytes):
			part.pieceOf = &cutSecret{from: s.From}
		}

		account := user + uint64(i)
		if c := part.pieceOf; c != nil {
			c.pieces++
			account += uint64(c.pieces) << 32
			if s.To > len(r.bytes) {
				r.cut = c
			}
		}
		part.account = max(account, 1)
		f.secrets = append(f.secrets, part)
	}

	if earlier != nil && earlierEnd <= len(r.bytes) {
		earlier.finish(user, r.bytes[:earlierEnd])
	}
	return outcome
}
