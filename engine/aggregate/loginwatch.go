package aggregate

import (
	"slices"

	"github.com/cespare/xxhash/v2"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
)

const (
	// openingBytes is how far into a connection its login is expected, unless a published message comes earlier.
	openingBytes = 8 << 10
	// maxLoginBytes bounds the start of a login that is kept between segments. All that follows counts as secret.
	maxLoginBytes = 4 << 10
)

// A loginWatch finds the passwords and tokens in one direction of a TCP connection. It follows a login across
// segments, so that only the secret is marked wherever the login is cut. Bytes that may belong to a login but cannot
// be read, as after a gap, count as secret. The zero value suits a connection whose SYN was not seen.
type loginWatch struct {
	begun     *[]byte      // begun is owned, and holds the login so far in the states that read one.
	secretEnd seqnum.Value // secretEnd follows the last segment that had a secret, if hasSecret is set.
	scanned   uint16       // scanned counts the bytes of the connection's opening, up to openingBytes.
	state     loginState
	hasSecret bool
	isClient  bool // isClient is set if the flow has sent the first SYN, or a login.
}

// A loginState says what a loginWatch expects of the next bytes.
type loginState uint8

const (
	betweenLogins loginState = iota
	inLogin                  // The bytes continue a login that the flow's parser has recognised.
	inCandidate              // The bytes continue something else that has begun like a login.
	inUnreadable             // The bytes may continue a login whose start is missing or was too long.
)

// A secret is a run of bytes in a payload that must not be compared with those of other devices.
type secret struct {
	from, to int
	// account identifies the user and the field. It is 0 for a piece of a secret, which could be guessed by itself.
	account uint64
}

// A secretFinder holds what the flows' watches share, and the secrets of the current segment.
type secretFinder struct {
	registry *parsers.Registry
	login    parsers.Login
	secrets  []secret
}

// A watchedSegment is a segment with its spans, which describe its payload after decryption and unmasking.
type watchedSegment struct {
	*parsers.Segment
	payload  []byte
	spans    []parsers.Span
	protocol parsers.ProtocolID // protocol is the one that the flow's parser has found or expects.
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
		switch isSettled := w.state == betweenLogins && !w.isOpening(); {
		case isSettled && !isLogin && !sp.Rescanned:
		case at >= end && (sp.Protocol == parsers.Opaque || sp.Rescanned): // The bytes only frame others.
		case sp.Rescanned:
			f.resent(w, &seg, sp, at, end)
		case !f.registry.Encrypted(sp.Protocol):
			f.follow(w, &seg, sp, at, end)
		}
	}
	f.login = parsers.Login{Secrets: f.login.Secrets} // The packet is only borrowed.

	if len(f.secrets) > 0 {
		segmentEnd := seqnum.Value(seg.Seq).Add(seqnum.Size(1 + len(seg.Payload())))
		if !w.precedesSecret(segmentEnd) {
			w.secretEnd = segmentEnd
		}
		w.hasSecret = true
	}
	return f.secrets
}

func (w *loginWatch) isOpening() bool { return w.scanned < openingBytes }

// precedesSecret reports whether a byte lies so shortly before the end of the last secret that it may be a part of it.
func (w *loginWatch) precedesSecret(seq seqnum.Value) bool {
	return w.hasSecret && seq.InRange(w.secretEnd-2*openingBytes, w.secretEnd)
}

// resent takes a span of late or resent bytes, whose message occupies the payload from one offset up to another.
func (f *secretFinder) resent(w *loginWatch, seg *watchedSegment, sp *parsers.Span, at, end int) {
	isLogin := f.registry.IsLogin(sp)
	if isLogin && sp.At == 0 && f.read(sp.Protocol, seg.payload[at:end], 0, at) != parsers.Invalid {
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

	w.isClient = w.isClient || isLogin
	w.scanned = uint16(min(int(w.scanned)+end-at, openingBytes))

	if w.state == inLogin || w.state == inCandidate {
		protocol := parsers.Opaque
		if isLogin {
			protocol = sp.Protocol
			w.state = inLogin
		}
		f.continueLogin(w, protocol, seg.payload[at:end], at)
	}

	switch {
	case w.state == inUnreadable:
		f.secrets = append(f.secrets, secret{from: at, to: end})
	case w.state == betweenLogins && len(sp.Event) > 0 && !sp.EndsWithTopic() && !sp.Guessed:
		w.scanned = openingBytes
	}
}

// stateFor returns the state in which a span of new bytes is read.
func (w *loginWatch) stateFor(reg *parsers.Registry, seg *watchedSegment, sp *parsers.Span, isLogin bool) loginState {
	isOpaque := sp.Protocol == parsers.Opaque
	isStart := !isOpaque && sp.At == 0
	isReading := w.state == inLogin || w.state == inCandidate
	isAfterGap := sp.Guessed && (isOpaque || isStart)

	switch {
	case isLogin && (isStart || (!isReading && sp.Front == parsers.FrontResumed)):
		w.enter(betweenLogins) // This drops the bytes of an earlier message.
		return inLogin
	case isReading && !isAfterGap:
		return w.state
	case isLogin, isReading:
		return inUnreadable
	case !w.isOpening():
		return betweenLogins
	case w.state == inUnreadable && (sp.Guessed || !isStart):
		return inUnreadable
	case sp.Guessed && w.isClient && reg.HasLogins(seg.protocol):
		return inUnreadable
	case isOpaque && w.scanned == 0, isStart && sp.Front == parsers.FrontCut:
		return inCandidate // The parser cannot name these bytes yet.
	case isStart && slices.Contains(reg.Protocol(sp.Protocol).Content, sp.Name):
		return inCandidate // WebSocket carries protocols that its parser does not follow.
	}
	return betweenLogins
}

// enter changes the state.
func (w *loginWatch) enter(state loginState) {
	if state == inUnreadable && w.state != inUnreadable {
		w.scanned = 0 // The state lasts for another opening at most.
	}
	if state != inLogin && state != inCandidate {
		w.begun = nil
	}
	w.state = state
}

// continueLogin reads the next bytes of a login, which begin at an offset in the payload.
func (f *secretFinder) continueLogin(w *loginWatch, protocol parsers.ProtocolID, b []byte, at int) {
	known := 0
	if w.begun != nil {
		known = len(*w.begun)
		*w.begun = append(*w.begun, b...)
		b = *w.begun
	}

	switch outcome := f.read(protocol, b, known, at); {
	case outcome == parsers.Invalid && w.state == inLogin:
		w.enter(inUnreadable)
	case outcome != parsers.NeedMore:
		w.enter(betweenLogins)
		if outcome == parsers.Complete && f.login.IsLast {
			w.scanned = openingBytes
		}
	case len(b) > maxLoginBytes:
		f.forgetFrom(at)
		w.enter(inUnreadable)
	case w.begun == nil:
		w.begun = new(slices.Clone(b))
	}
}

// forgetFrom removes the secrets from an offset of the payload on.
func (f *secretFinder) forgetFrom(at int) {
	f.secrets = slices.DeleteFunc(f.secrets, func(s secret) bool { return s.from >= at })
}

// read parses a login whose first known bytes were in earlier spans, and adds the secrets among its other bytes. Those
// begin at an offset in the payload.
func (f *secretFinder) read(protocol parsers.ProtocolID, b []byte, known, at int) parsers.Outcome {
	outcome := f.registry.ReadLogin(protocol, b, &f.login)
	if outcome == parsers.Invalid {
		return outcome
	}

	user := xxhash.Sum64(f.login.User)
	for i, s := range f.login.Secrets {
		part := secret{from: at + max(s.From, known) - known, to: at + min(s.To, len(b)) - known}
		if s.From >= known && s.To <= len(b) {
			part.account = max(user+uint64(i), 1)
		}
		if part.from < part.to {
			f.secrets = append(f.secrets, part)
		}
	}
	return outcome
}
