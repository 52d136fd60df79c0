package beat

import "time"

// stallTime is how long a host may leave a gateway's ping unanswered before the other host's pings cross again.
const stallTime = 5 * time.Second

// A supply says which WebSocket pings a host gets. In every state but the first, the hint asks for the real ones.
// A restart saves its number.
//
// The repeating only stops at a real ping or at a pong that crosses. That pong takes the hint to the other gateway, which
// takes out no ping while one is unanswered. No ping is therefore left without a replacement.
type supply uint8

const (
	repeating   supply = iota
	handingOver        // The gateway repeats pings until a real one comes.
	realForNow         // The next real ping decides again.
	// The host seems to answer the gateway's pings without their payload. Such pongs cannot be removed.
	realForGood
)

// An echo repeats one layer's beats of the other host.
type echo struct {
	pace    pace
	givenAt time.Duration // givenAt is when the host last got such a beat.
	isDue   bool

	// size is that of the last real beat, or 0 before the first. opcode is that of the WebSocket frame around it.
	size   int
	opcode byte
	// token is the payload of the last real WebSocket beat that could have stayed local. A host may cope with no other.
	token string

	asked     ledger        // asked has the pings that the host has yet to answer.
	askedAt   time.Duration // askedAt is since when it has owed this gateway an answer without giving one.
	isStalled bool
	supply    supply
	merging   merging
	slowness  slowness

	followsMessage bool // followsMessage is set if the host has got a message since the last real beat.
	trail          trail
}

// wantsRealPings reports whether the other gateway must let its host's pings cross.
func (e *echo) wantsRealPings() bool {
	return e.isStalled || e.supply != repeating || e.asked.hasOverflowed
}

// repeats reports whether the host gets beats at the pace.
func (e *echo) repeats() bool { return e.supply <= handingOver }

// setPace takes the pace from the other gateway's hint.
func (e *echo) setPace(now time.Duration, p pace) {
	if p != 0 && (e.pace == 0 || p < e.pace) { // A real beat comes with such a hint.
		e.gave(now)
	}
	e.pace = p
}

// gave records that the host gets a beat.
func (e *echo) gave(now time.Duration) {
	e.givenAt = now
	e.isDue = false
}

// ask records that the host gets a ping of the gateway's own.
func (e *echo) ask(now time.Duration) {
	if !e.asked.hasOwn() {
		e.askedAt = now
	}
	e.asked.add(e.token, true)
	e.merging.ping(now)
}

// settle takes an answer of the host, and reports whether it belongs to a ping of the gateway's own.
func (e *echo) settle(now time.Duration, token string) (isOwn bool) {
	isOwn, fits := e.asked.settle(token)
	if !fits && e.asked.hasOwn() {
		e.supply = realForGood
		return false
	}

	e.askedAt = now
	e.isStalled = false
	e.merging.pong(now, isOwn)
	e.slowness.pong(e.merging.delay, e.pace)
	return isOwn
}

// dueAt returns when the next beat is due, or Never.
func (e *echo) dueAt() time.Duration {
	if e.pace == 0 || e.size == 0 || e.isDue || !e.repeats() {
		return Never
	}
	return e.givenAt + e.pace.duration()
}

// stallsAt returns when the host must be reported as stalled, or Never.
func (e *echo) stallsAt() time.Duration {
	if e.isStalled || !e.asked.hasOwn() {
		return Never
	}
	return e.askedAt + stallTime
}
