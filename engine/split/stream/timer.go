package stream

import (
	"math"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/linksize"
)

// Never is later than any reading of the clock.
const Never time.Duration = math.MaxInt64

// A Delivery says how long bytes may wait for a frame, and how soon their loss must be noticed.
type Delivery struct {
	Wait time.Duration
	Kind Kind
	// MaxReveal, unless it is 0, shortens the time for which the loss of a frame with one-way bytes may stay unnoticed.
	MaxReveal time.Duration
}

// A Kind decides whether a frame asks for an acknowledgement, which usually costs a datagram.
type Kind uint8

const (
	// OneWay marks bytes that no host waits for. Their frame asks for an acknowledgement only if no other frame is
	// expected soon, because the next frame reveals a loss at no cost.
	OneWay Kind = iota + 1
	// Reply marks bytes that a host waits for. Their frame asks for an acknowledgement, unless it answers
	// the peer's request for one. In that case, the peer notices a loss. A reliable transport loses nothing,
	// and such frames ask less often there.
	Reply
	// Request marks bytes that the host at the other end will answer. Their frame always asks for an acknowledgement,
	// because that answer can carry it.
	Request
)

const (
	// minReveal is how long the loss of one-way bytes may stay unnoticed.
	// If twice their maximum delay is longer, that limit applies instead.
	minReveal = 10 * time.Second
	// Without a heartbeat, frequent frames of one-way bytes ask for an acknowledgement after minUnasked, so that an
	// outage is noticed. If unaskedReveals times their reveal time is longer, that limit applies instead.
	minUnasked     = time.Minute
	unaskedReveals = 3
	// answerTime is how soon a host must answer for its bytes to carry the acknowledgement.
	// A lane waits that long by default.
	answerTime = 500 * time.Millisecond
)

// Asks reports whether a frame of this kind asks for an acknowledgement.
// The argument answers is true if the frame answers the peer's request for one.
// The argument overdue is true if a loss or the peer's silence would otherwise be noticed too late.
func (k Kind) Asks(answers, overdue bool) bool {
	return k == Request || (!answers && (k == Reply || overdue))
}

// revealTime returns how long the loss of one-way bytes with the given wait may stay unnoticed.
func revealTime(wait time.Duration) time.Duration { return max(minReveal, 2*wait) }

// IsSparse reports whether frames of one-way bytes with the given wait are too far apart for the next
// one to reveal a loss.
func IsSparse(gap, wait time.Duration) bool { return isTooRare(gap, revealTime(wait)) }

// HeartbeatIsNear reports whether a heartbeat is due so soon that the current frame should replace it.
// The argument silent is the time since the peer was last heard or asked for an acknowledgement.
// An interval of 0 means no heartbeats.
func HeartbeatIsNear(silent, interval time.Duration) bool {
	return interval > 0 && silent >= interval*3/4
}

// A frameTimer decides when a session's next frame is due, and whether that frame asks for an acknowledgement.
// A frame carries all waiting bytes. It is due at the earliest of:
//
//   - the end of any wait;
//   - a burst after the waiting bytes are expected to fill a datagram;
//   - the time by which one-way bytes should have been followed by another frame;
//   - one heartbeat interval after the peer was last heard or asked.
type frameTimer struct {
	burst time.Duration
	// reliable is set if no frame can be lost.
	reliable bool

	// These fields describe the bytes and requests that wait for a frame.
	due     time.Duration
	kind    Kind          // kind is the highest Kind among them, or 0.
	longest time.Duration // longest is the longest wait of one-way bytes.
	// maxReveal is the shortest MaxReveal among them, or Never.
	maxReveal time.Duration
	bytes     int
	flushes   bool // flushes is set if a heartbeat must ask the peer to send what it holds.
	answers   bool // answers is set if the peer has sent such a request.
	// owesBytes is set from the peer's request until the next segment with bytes.
	owesBytes bool
	writes    writeLog // writes covers the time since the last frame with bytes.

	// These fields describe the frame that is being filled.
	filled  bool
	payload int

	// content and coded are exponentially decaying sums of recent frame sizes, before and after compression.
	content, coded int64
	rhythm         rhythm
	// sentAt is the time of the last frame with segments.
	sentAt time.Duration
	// wasAnswered is set if bytes of the peer's hosts have closely followed the last such frame.
	wasAnswered bool

	// unconfirmed is the latest frame that carried one-way bytes without asking for an acknowledgement, or 0 once it
	// has one. If no frame asks by revealAt, a heartbeat is sent to do so, which is a probe.
	unconfirmed uint64
	revealAt    time.Duration
	// unaskedReveal is the shortest MaxReveal since a frame has last asked, or Never. It also applies to later frames,
	// because those may be lost too.
	unaskedReveal time.Duration

	interval         time.Duration
	heardAt, askedAt time.Duration
	// flushFrame is the frame with the last request to flush, until it is acknowledged.
	flushFrame uint64
}

func newFrameTimer(burst time.Duration) frameTimer {
	t := frameTimer{burst: burst}
	t.reset()
	return t
}

func (t *frameTimer) reset() {
	*t = frameTimer{
		burst:         t.burst,
		reliable:      t.reliable,
		interval:      t.interval,
		due:           Never,
		maxReveal:     Never,
		rhythm:        newRhythm(0),
		revealAt:      Never,
		unaskedReveal: Never,
		content:       1,
		coded:         1,
	}
}

// resume begins an epoch, whose frames are numbered from 1 again.
func (t *frameTimer) resume(now time.Duration, resends bool) {
	flushes := t.flushes || t.flushFrame != 0
	t.reset()
	t.heardAt = now
	t.sentAt = now
	t.rhythm = newRhythm(now)
	if resends {
		t.add(now, 0, Delivery{Kind: Reply})
	}
	if flushes {
		t.flush(now)
	}
}

func (t *frameTimer) add(now time.Duration, size int, d Delivery) {
	t.due = min(t.due, now+d.Wait)
	t.kind = max(t.kind, d.Kind)
	t.bytes += size
	if size > 0 {
		t.writes.add(now)
	}
	if d.Kind == OneWay {
		t.longest = max(t.longest, d.Wait)
	}
	if d.MaxReveal > 0 {
		t.maxReveal = min(t.maxReveal, d.MaxReveal)
	}
	// The compression ratio is capped at 1, because the overhead of a few small frames
	// does not mean that a batch would grow.
	if int64(t.bytes)*min(t.coded, t.content) > linksize.FullBatch*t.content {
		t.due = min(t.due, now+t.burst)
	}
}

// isWorthAsking reports whether a host's bytes of the kind Reply need an acknowledgement. On a reliable transport, that
// reveals only a peer that has stalled. It is then worth its own packets only after a long silence, and otherwise only
// if an answer will probably carry it.
func (t *frameTimer) isWorthAsking(now time.Duration) bool {
	return !t.reliable || t.wasAnswered || now-max(t.heardAt, t.askedAt) >= minUnasked
}

// received records that bytes of the peer's hosts have arrived.
func (t *frameTimer) received(now, rtt time.Duration) {
	t.wasAnswered = t.wasAnswered || now-t.sentAt <= rtt+answerTime
}

// flush makes a frame due at once, which asks the peer to send its waiting bytes and an acknowledgement.
func (t *frameTimer) flush(now time.Duration) {
	t.flushes = true
	t.add(now, 0, Delivery{Kind: Request})
}

// answer makes a frame due because the peer has flushed.
func (t *frameTimer) answer(now time.Duration) {
	t.answers = true
	t.owesBytes = true
	t.add(now, 0, Delivery{Kind: Reply})
}

// answered reports whether no request to flush is waiting or unacknowledged.
func (t *frameTimer) answered() bool { return !t.flushes && t.flushFrame == 0 }

func (t *frameTimer) deadline() time.Duration { return min(t.due, t.probeAt()) }

// probeAt returns when a frame must ask for an acknowledgement even if nothing waits.
func (t *frameTimer) probeAt() time.Duration {
	if t.interval == 0 {
		return t.revealAt
	}
	return min(t.revealAt, max(t.heardAt, t.askedAt)+t.interval)
}

// took records that a segment with the given number of payload bytes has been added to the frame.
func (t *frameTimer) took(payload int) {
	t.filled = true
	t.payload += payload
	t.bytes = max(t.bytes-payload, 0)
	t.owesBytes = t.owesBytes && payload == 0
}

// heartbeat is called when no stream has a segment for the frame. It reports whether the frame
// needs a heartbeat, and returns its flags. A frame without any segment would not be acknowledged.
func (t *frameTimer) heartbeat(now time.Duration, frame uint64) (flags header.TCPFlags, ok bool) {
	switch {
	case t.flushes:
		t.flushes = false
		t.flushFrame = frame
		flags = flagPSH
	case t.filled:
		return 0, false
	case !t.answers && now < t.probeAt():
		t.clear() // What was due has been acknowledged or reset meanwhile.
		return 0, false
	}
	t.filled = true
	return flags, true
}

// clear records that nothing waits.
func (t *frameTimer) clear() {
	t.due = Never
	t.kind = 0
	t.longest = 0
	t.maxReveal = Never
	t.bytes = 0
	t.writes.clear()
	t.answers = false
	t.owesBytes = false
}

// flushed ends a frame, and reports whether it asks for an acknowledgement.
func (t *frameTimer) flushed(now time.Duration, frame uint64, size int, answers, idle bool) (asks bool) {
	if !t.filled {
		return false
	}
	if t.payload > 0 {
		t.writes.clear()
		t.content = t.content/2 + int64(t.payload)
		t.coded = t.coded/2 + int64(size)
	}
	t.unaskedReveal = min(t.unaskedReveal, t.maxReveal)
	reveal := min(revealTime(t.longest), t.unaskedReveal)
	isNextLate := false
	if isProbe := t.payload == 0 && t.unconfirmed != 0 && now >= t.revealAt; isProbe {
		t.rhythm.probed(now)
	} else {
		isNextLate = t.rhythm.sent(now, t.longest, reveal)
	}

	mayBeLost := t.kind == OneWay && !t.reliable
	silent := now - max(t.heardAt, t.askedAt)
	hidesOutage := t.interval == 0 && silent >= max(minUnasked, unaskedReveals*revealTime(t.longest))
	lossWouldLinger := mayBeLost && (isNextLate || hidesOutage)
	probes := now >= t.probeAt() || HeartbeatIsNear(silent, t.interval)
	asks = t.kind.Asks(answers, lossWouldLinger || probes)
	switch {
	case asks:
		t.askedAt = now
		t.cancelProbe()
	case answers:
		t.cancelProbe()
	case mayBeLost:
		t.unconfirmed = frame
		t.revealAt = now + reveal
	}
	t.filled = false
	t.payload = 0
	t.sentAt = now
	t.wasAnswered = false
	if idle && !t.flushes {
		t.clear()
	}
	return asks
}

// cancelProbe records that the loss of the frames so far would be noticed without a probe.
func (t *frameTimer) cancelProbe() {
	t.revealAt = Never
	t.unaskedReveal = Never
}

func (t *frameTimer) heard(now time.Duration, frames uint64) {
	t.heardAt = now
	if frames >= t.unconfirmed {
		t.unconfirmed = 0
		t.cancelProbe()
	}
	if frames >= t.flushFrame {
		t.flushFrame = 0
	}
}
