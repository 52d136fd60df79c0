package ways

import "time"

const (
	// FirstPause is how long a breaker stays open before its first trial. It also limits how long a failure that
	// a success has followed is remembered, and how long an excuse lasts.
	FirstPause = 3 * time.Minute
	// A trial has failed if the device is back on a costlier way within relapseTime.
	relapseTime  = 30 * time.Minute
	longestPause = 24 * time.Hour
)

// pauses lists the waiting times before a device's successive trials. The second pause is short,
// so that a device recovers quickly from a transient fault. The five pauses add up to more than a day,
// so a device has at most four trials on its first day.
var pauses = [...]time.Duration{FirstPause, 2 * FirstPause, time.Hour, 8 * time.Hour, longestPause}

// afterFlap is the lowest index into pauses for a device that another outage diverts within relapseTime of its trial.
const afterFlap = 2

// With [Policy.SharesExcuses], the second of every four excuses in a row is spent on the fallback.
// A brief fault therefore moves no program, and a lasting one leaves the cheap way three quarters of the time.
const (
	fallbackTurn = 2
	turnCycle    = 4
)

// A state says which way a breaker chooses. The package comment has the diagram.
type state uint8

const (
	closed   state = iota // The client takes the cheap way.
	open                  // The client takes the fallback.
	halfOpen              // The client takes the cheap way on trial.
)

// A breaker is the circuit breaker of one client.
type breaker struct {
	client Client
	state  state
	// isConfirmed is set once the fallback has worked since the breaker opened.
	isConfirmed bool
	// lockouts counts how often both ways have failed since the client's last login.
	lockouts int
	// cause is the outcome that last opened the breaker.
	cause Outcome

	// inARow counts the failures in this state since the last success. recent also counts those before that success, as
	// long as each has followed the one before within FirstPause.
	inARow, recent int
	// judgedAt is when a failure was last counted, or the state changed. The failures of attempts that began earlier
	// are ignored, so that one event counts once.
	judgedAt time.Duration
	// provenAt is when the cheap way last worked.
	provenAt time.Duration
	// excusedAt has, for each of the client's own faults, the time at which it was last excused, or zero.
	// A fault is excused when it has occurred on the fallback too.
	excusedAt [lastOwnFault + 1]time.Duration

	// pause is an index into pauses, and trialAt is when the current pause ends. triedAt is when the last trial began,
	// or zero if that trial has no bearing on the next pause.
	pause            int
	trialAt, triedAt time.Duration
}

func (b *breaker) enter(now time.Duration, next state) {
	b.state = next
	b.isConfirmed = false
	b.judgedAt = now
	b.inARow = 0
	b.recent = 0
}

// advance begins a trial if one is due. The pause begins only once the fallback has worked,
// so that a device that rarely connects gets its turn there.
func (b *breaker) advance(now time.Duration) {
	due := b.trialAt
	if !b.isConfirmed {
		due = b.judgedAt + longestPause
	}
	if b.state == open && now >= due {
		b.beginTrial(now)
	}
}

// beginTrial records that the client is about to try the cheap way. The breaker may be closed,
// if the client was diverted.
func (b *breaker) beginTrial(now time.Duration) {
	b.triedAt = now
	if b.state == open {
		b.enter(now, halfOpen)
	}
}

func (b *breaker) isExcused(now time.Duration, o Outcome) bool {
	return o.isOwnFault() && isWithin(now, b.excusedAt[o], FirstPause)
}

// renewExcuses is called for each outcome that is not excused, because that suggests a second program behind
// the breaker. The broken program then neither moves the second one, nor uses up its turn on the fallback.
func (b *breaker) renewExcuses(now time.Duration) {
	for fault := range b.excusedAt {
		if b.isExcused(now, Outcome(fault)) {
			b.excusedAt[fault] = now
		}
	}
}

// judge records the outcome of an attempt that began at the given time, and took the fallback or the cheap way.
func (b *breaker) judge(now, began time.Duration, isFallback bool, o Outcome, p Policy) {
	if b.isExcused(now, o) {
		return
	}
	b.renewExcuses(now)
	hasWorked := o.hasWorked(isFallback)
	hasTripped := !hasWorked && b.count(now, began, o, p)
	switch {
	case hasWorked && isFallback:
		b.succeedOnFallback(began)
	case hasWorked:
		b.succeedCheaply(now, began)
	case hasTripped && isFallback:
		b.lockOut(now, o, p)
	case hasTripped:
		b.leaveCheapWay(now, o)
	}
}

// succeedCheaply records an attempt that has worked on the cheap way.
func (b *breaker) succeedCheaply(now, began time.Duration) {
	b.inARow = 0
	b.lockouts = 0
	b.provenAt = now
	if b.state == halfOpen || (b.state == open && began >= b.judgedAt) {
		b.state = closed
	}
}

// succeedOnFallback records an attempt that has worked on the fallback.
func (b *breaker) succeedOnFallback(began time.Duration) {
	b.inARow = 0
	b.lockouts = 0
	if b.state == open && !b.isConfirmed {
		b.isConfirmed = true
		b.beginPause(began, b.triedAt != 0)
	}
}

// count counts an attempt that was not seen to work, and reports whether the client must
// now leave the way that it took.
func (b *breaker) count(now, began time.Duration, o Outcome, p Policy) (hasTripped bool) {
	isCertain := o.isCertain() && b.state != open
	if began < b.judgedAt && !isCertain {
		return false
	}
	if now-b.judgedAt >= FirstPause {
		b.recent = 0
	}
	b.inARow++
	b.recent++
	b.judgedAt = now
	// The second limit serves a program whose attempts alternate with those of a working one that looks the same.
	return isCertain || b.inARow >= b.limit(p) || b.recent >= 2*p.Limit
}

// limit returns how many failures in a row end the present state.
func (b *breaker) limit(p Policy) int {
	switch {
	case b.state == halfOpen:
		return p.TrialLimit
	case b.state == open && !b.isConfirmed:
		return 1
	}
	return p.Limit
}

// leaveCheapWay opens the breaker.
func (b *breaker) leaveCheapWay(now time.Duration, cause Outcome) {
	if b.state == closed && !isWithin(now, b.triedAt, relapseTime) {
		b.triedAt = 0
	}
	b.cause = cause
	b.enter(now, open)
}

// lockOut records that the fallback has failed too. The breaker closes, unless the fallback
// has its turn during the excuse.
func (b *breaker) lockOut(now time.Duration, cause Outcome, p Policy) {
	b.lockouts++
	next := closed
	if cause.isOwnFault() {
		b.excusedAt[cause] = now
		if p.SharesExcuses && b.lockouts%turnCycle == fallbackTurn {
			next = open
		}
	}
	b.enter(now, next)
}

// beginPause sets the time of the next trial. Only a relapse makes the pause longer than the first.
func (b *breaker) beginPause(now time.Duration, isRelapse bool) {
	switch {
	case isRelapse:
		b.pause = min(b.pause+1, len(pauses)-1)
	case now < b.trialAt: // An earlier pause is still running.
		return
	default:
		b.pause = 0
	}
	b.trialAt = now + pauses[b.pause]
	b.triedAt = 0
}

// divert begins a pause for a connection that has taken a costlier way than the breaker's.
func (b *breaker) divert(now time.Duration, isOutage bool) {
	isRelapse := isWithin(now, b.triedAt, relapseTime)
	if isRelapse && isOutage {
		b.pause = max(b.pause, afterFlap-1)
	}
	b.beginPause(now, isRelapse)
}

// isIdle reports whether nothing is lost if the breaker is forgotten.
func (b *breaker) isIdle(now time.Duration) bool {
	return !isWithin(now, max(b.judgedAt, b.triedAt, b.trialAt), relapseTime)
}

// isWithin reports whether an event has happened less than a period ago. The time zero stands for never.
func isWithin(now, at, period time.Duration) bool { return at != 0 && now-at < period }
