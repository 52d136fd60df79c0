package estimate

import (
	"math"
	"time"

	"sheaf/engine/split/stream"
	"sheaf/tunnel"
)

const (
	// statementUnit is the number of bytes for which a statement counts one.
	statementUnit = 32
	// scaleSteps is the number of steps in which a statement's scale doubles the guess.
	scaleSteps = 16

	// A statement is needed when the peer's figure is off by minError bytes, and by one part in errorShare
	// of what has been counted since the last one. After maxUnstated bytes it is needed anyway, because the
	// peer's guess may differ from this end's copy of it, and the last statement may have been lost.
	minError    = 256
	errorShare  = 16
	maxUnstated = 64 << 10

	// A statement adds about statementSize bytes to a frame. To keep that within 1 % of the link's bytes,
	// statementPrice bytes must be sent for each one. The tunnel's set-up pays for the first maxAdvance,
	// and for one more that is kept for the end of a burst.
	statementSize  = 12
	statementPrice = 100 * statementSize
	maxAdvance     = 6
	// maxOrdinaryDebt is the debt up to which an ordinary statement is sent.
	maxOrdinaryDebt = (maxAdvance - 1) * statementPrice

	// An idle site takes half an hour to pay for a statement, while its hosts' keepalives go on. A figure that is off by
	// minGrossError bytes, and by one part in grossShare of the session's total, is therefore corrected on credit.
	// Such errors become rare as the total grows.
	minGrossError = 2 << 10
	grossShare    = 8

	// A scale ends with a pause that is pauseFactor times as long as any in the periods that it was learnt from,
	// and at least minPause. Writes that a burst has joined say nothing about the sparse ones after it.
	pauseFactor = 8
	minPause    = time.Second

	// A surplus of up to 1/surplusShare of the total is repaid with 1/repayShare of each guess, which keeps
	// the current rate near the truth. A larger surplus is repaid with whole guesses.
	surplusShare = 8
	repayShare   = 16

	// deliveryTime is how long the hosts take to read the bytes that arrived with a statement.
	deliveryTime = 50 * time.Millisecond
)

// A Tally adds up the headers, ACKs and pings that one peer's split connections keep off the link.
//
// Only the gateway beside a host sees its pings, its TLS handshake, and the single writes that a window
// joins. The peer guesses those from the bytes that arrive and from the MQTT keepalive. Each gateway
// follows the guess that its peer makes, and corrects it with a [stream.Statement] when it has gone wrong.
// A statement also improves the guesses that follow, so steady traffic needs hardly any.
//
// The zero value is ready for use. It is not safe for concurrent use.
type Tally struct {
	// settled is what both ends know, and what earlier sessions have counted.
	settled Volume
	// surplus is what guesses have added beyond the truth. Bytes cannot decrease, so later guesses repay it.
	surplus Volume
	// inherited is the part of the estimate that the gateway's previous process has reported.
	inherited Volume

	// own is this session's count for the local hosts, and mirror is what the peer shows for it.
	own    Volume
	mirror remoteEstimate
	// Since the last statement, local clients have opened so many connections. handshakes is the part of own
	// that their TLS handshakes took.
	opened     uint64
	handshakes Volume
	// lastScale is the scale that would have been right between the last two statements.
	lastScale [2]int8
	// debt is what must yet be sent to pay for the statements so far. credit is the part of it for gross errors, which
	// does not count against the statement for the end of a burst.
	debt, credit int

	// theirs is the figure for the peer's hosts. Its last statement covers the deliveries before coveredUntil.
	theirs       remoteEstimate
	last         stream.Statement
	coveredUntil time.Duration
}

// A remoteEstimate is the figure for one gateway's hosts at the other gateway: the last statement's total,
// and the scaled guesses since then.
type remoteEstimate struct {
	stated, guessed, total Volume
	// excess is the factor for the guesses, less one.
	excess [2]float64
	// handshake is what each new connection of a client there adds.
	handshake Volume
	// guessedAt is the time of the last guess. longestPause is that between two guesses since the last
	// statement. previousPause is the same for the period before it, and learntPause for the two periods
	// that the scale was learnt from.
	guessedAt, longestPause, previousPause, learntPause time.Duration
}

// isStale reports whether the traffic has become much sparser than the one that the scale was learnt from.
func (r *remoteEstimate) isStale() bool {
	return r.learntPause > 0 && r.longestPause > max(pauseFactor*r.learntPause, minPause)
}

// noteTime records that something is guessed at now.
func (r *remoteEstimate) noteTime(now time.Duration) {
	if r.guessedAt != 0 {
		r.longestPause = max(r.longestPause, now-r.guessedAt)
	}
	r.guessedAt = now
	if r.isStale() {
		r.excess = [2]float64{}
	}
}

// scale returns a guess as the last statement has scaled it.
func (r *remoteEstimate) scale(v Volume) Volume {
	for d := range v {
		v[d] = uint64(math.Round(float64(v[d]) * (1 + r.excess[d])))
	}
	return v
}

// guess adds a guess.
func (r *remoteEstimate) guess(now time.Duration, v Volume) {
	r.noteTime(now)
	r.guessed.Add(v)
	r.total.Add(r.scale(v))
}

// restart begins again after a statement, whose directions must be those of this end.
func (r *remoteEstimate) restart(stated Volume, s stream.Statement) {
	*r = remoteEstimate{
		stated: stated, total: stated, guessedAt: r.guessedAt,
		previousPause: r.longestPause, learntPause: max(r.longestPause, r.previousPause),
	}
	for d, part := range s {
		r.excess[d] = math.Exp2(float64(part.Scale)/scaleSteps) - 1
		r.handshake[d] = uint64(part.Handshake) * statementUnit
	}
}

// Bytes returns the estimate for both gateways' hosts. It never decreases. Like the counters of the link's bytes, it
// begins at zero in each process.
func (t *Tally) Bytes() Volume {
	all := t.total()
	return Volume{all[0] - t.inherited[0], all[1] - t.inherited[1]}
}

// total is like Bytes, but includes what earlier processes have counted.
func (t *Tally) total() Volume {
	all := t.settled
	all.Add(t.own)
	all.Add(t.theirs.total)
	all.Add(t.surplus)
	return all
}

// guess adds a guess for the peer's hosts, and takes a part of it to repay the surplus.
func (t *Tally) guess(now time.Duration, v Volume) {
	isSmall := t.surplus.Sum() <= t.total().Sum()/surplusShare
	t.theirs.guess(now, v)
	for d, part := range t.theirs.scale(v) {
		if isSmall {
			part /= repayShare
		}
		t.surplus[d] -= min(part, t.surplus[d])
	}
}

// NewSession makes the statements of both gateways begin at zero again.
func (t *Tally) NewSession() {
	settled := t.settled
	settled.Add(t.own)
	settled.Add(t.theirs.total)
	*t = Tally{settled: settled, surplus: t.surplus, inherited: t.inherited}
}

// Flushed records that a frame of some size has been sent, which pays for statements.
func (t *Tally) Flushed(size int) {
	t.debt = max(t.debt-Datagram(size), 0)
	t.credit = min(t.credit, max(t.debt-maxOrdinaryDebt, 0))
}

// Statement returns a statement if one is needed and paid for, or if the peer's figure is far off. The caller sends
// it in a frame that leaves anyway.
func (t *Tally) Statement() (s stream.Statement, due bool) {
	switch {
	case t.mirror.isStale() && t.debt-t.credit <= maxAdvance*statementPrice:
		// The error that a burst has left would outweigh the sparse traffic after it, so it is corrected at once.
	case t.peersError() >= max(minGrossError, t.own.Sum()/grossShare):
		// Later frames repay this debt, and ordinary statements wait until then.
		t.credit += statementPrice
	case t.debt > maxOrdinaryDebt || !t.needsStatement():
		return s, false
	}

	if t.mirror.isStale() {
		t.lastScale = [2]int8{}
	}
	t.debt += statementPrice
	for d, own := range t.own {
		handshake := t.mirror.handshake[d]
		if t.opened > 0 {
			handshake = t.handshakes[d] / t.opened
		}
		// A single event, such as a burst of writes, says nothing about the traffic that follows. Only what
		// two periods in a row have shown is extrapolated.
		scale := scaleOf(own-t.mirror.stated[d]-t.handshakes[d], t.mirror.guessed[d])
		s[d] = stream.Account{
			Total:     uint32(own/statementUnit) % stream.TotalModulus,
			Scale:     nearerZero(scale, t.lastScale[d]),
			Handshake: uint8(min((handshake+statementUnit/2)/statementUnit, math.MaxUint8)),
		}
		t.lastScale[d] = scale
	}
	t.mirror.restart(t.own, s)
	t.opened = 0
	t.handshakes = Volume{}
	return s, true
}

func (t *Tally) needsStatement() bool {
	unstated := t.own.Sum() - t.mirror.stated.Sum()
	return t.peersError() >= max(minError, unstated/errorShare) || unstated >= maxUnstated
}

// peersError returns by how many bytes the peer's figure for the local hosts is off.
func (t *Tally) peersError() (wrong uint64) {
	for d, own := range t.own {
		wrong += max(own, t.mirror.total[d]) - min(own, t.mirror.total[d])
	}
	return wrong
}

// scaleOf returns the scale that turns a guess into the truth.
func scaleOf(truth, guess uint64) int8 {
	if guess == 0 {
		return 0
	}
	steps := math.Round(scaleSteps * math.Log2(float64(truth)/float64(guess)))
	return int8(min(max(steps, math.MinInt8), math.MaxInt8))
}

// nearerZero returns the median of a, b and zero.
func nearerZero(a, b int8) int8 { return max(min(a, b), min(max(a, b), 0)) }

// Receive replaces the guesses so far by the peer's statement. A total that has decreased adds nothing.
func (t *Tally) Receive(now time.Duration, s stream.Statement) {
	s[0], s[1] = s[1], s[0]
	stated := t.theirs.stated
	for d := range s {
		if growth := (s[d].Total - t.last[d].Total) % stream.TotalModulus; growth < stream.TotalModulus/2 {
			stated[d] += uint64(growth) * statementUnit
		}
		shown := t.theirs.total[d] + t.surplus[d]
		t.surplus[d] = shown - min(stated[d], shown)
	}
	t.theirs.noteTime(now) // The statement covers the bytes that arrive with it, and so the pause before them.
	t.theirs.restart(stated, s)
	t.last = s
	t.coveredUntil = now + deliveryTime
}

// toward returns the volume of some bytes in one direction, and others in the opposite one.
func toward(d tunnel.Direction, forth, back int) (v Volume) {
	v[d] = uint64(forth)
	v[1-d] = uint64(back)
	return v
}
