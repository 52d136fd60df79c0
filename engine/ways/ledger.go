package ways

import (
	"net/netip"
	"slices"
	"time"
)

// MaxDevices limits the devices that a ledger remembers. At the limit, idle devices are evicted.
// A device that still does not fit always takes the cheap way.
const MaxDevices = 4096

// A Ledger records the outcomes of one site's connections to one server, and chooses the way for each new connection.
// Only its Policy must be set.
type Ledger struct {
	Policy Policy

	breakers table
	streak   streak
	// hurriedAt is when Hurry was last called.
	hurriedAt time.Duration
}

// An Attempt is a connection whose way a ledger has chosen.
type Attempt struct {
	Client Client
	Began  time.Duration
	// Way is the cheapest way that the connection may take.
	Way Way
	// IsTentative is set if Way is a fallback that has not worked yet.
	IsTentative bool
	// Failure is the outcome that last made the device leave the cheap way.
	Failure Outcome
	// HasWorked is set if the client is known to have used the cheap way before.
	HasWorked bool
}

// attempt describes a client's connection, given the present state.
func (l *Ledger) attempt(began time.Duration, client Client) Attempt {
	a := Attempt{Client: client, Began: began, Way: l.Policy.Cheap}
	if b := l.breakers.find(client); b != nil {
		a.Failure = b.cause
		a.HasWorked = b.provenAt != 0
		if b.state == open {
			a.Way = l.Policy.Fallback
			a.IsTentative = !b.isConfirmed
		}
	}
	return a
}

// Choose returns the way for a client's new connection. If the device's pause has ended, the connection is a trial.
func (l *Ledger) Choose(now time.Duration, client Client) Attempt {
	if b := l.breakers.find(client); b != nil {
		b.advance(now)
	}
	return l.attempt(now, client)
}

// Presume is like Choose for a connection whose program is not known yet. It assumes a program that needs the
// fallback, if the address has one.
func (l *Ledger) Presume(now time.Duration, address netip.Addr) Attempt {
	for _, b := range l.breakers.byAddress[address] {
		if a := l.Choose(now, b.client); a.Way == l.Policy.Fallback {
			return a
		}
	}
	return l.attempt(now, Client{Address: address})
}

// Identify corrects the result of Presume once the connection's program is known. The way never becomes costlier.
func (l *Ledger) Identify(a Attempt, program Program) Attempt {
	if program == AnyProgram || program == a.Client.Program {
		return a
	}
	own := l.attempt(a.Began, Client{Address: a.Client.Address, Program: program})
	own.Way = min(own.Way, a.Way)
	return own
}

// Report records the outcome of an attempt, and the way that it has taken. It returns whether the attempt has worked.
func (l *Ledger) Report(now time.Duration, a Attempt, taken Way, o Outcome) bool {
	isFallback := taken == l.Policy.Fallback
	if o != Unserved && a.Began >= l.hurriedAt {
		l.breakers.obtain(now, a.Client).judge(now, a.Began, isFallback, o, l.Policy)
	}
	return o.hasWorked(isFallback)
}

// Displace moves a device to the fallback. It is called if the fallback works right after an
// attempt on the cheap way has failed.
func (l *Ledger) Displace(now time.Duration, client Client) {
	b := l.breakers.obtain(now, client)
	b.leaveCheapWay(now, NoLogin)
	b.succeedOnFallback(now)
}

// Divert records that a connection has taken a costlier way than the device's own failures call for. isOutage is set
// if the cheaper way was down.
func (l *Ledger) Divert(now time.Duration, client Client, isOutage bool) {
	for _, b := range l.breakers.byAddress[client.Address] {
		if client.Program == AnyProgram || b == l.breakers.find(client) {
			b.divert(now, isOutage)
		}
	}
}

// ReturnTime returns the earliest time for resetting a client's connection that has been on a costlier way since
// the given time. A caller that resets the connection must call Return.
func (l *Ledger) ReturnTime(client Client, since time.Duration) time.Duration {
	if l.IsHurried(since) {
		return l.hurriedAt
	}
	at := since + FirstPause
	if l.streak.covers(client.Address) {
		at = max(at, l.streak.trialTime())
	}
	if b := l.breakers.find(client); b != nil {
		at = max(at, b.trialAt)
	}
	return at
}

// Trials returns how many of a client's trials in a row have failed, up to a bound.
// If several connections may be reset, the client with the fewest should go first.
func (l *Ledger) Trials(client Client) int {
	if b := l.breakers.find(client); b != nil {
		return b.pause
	}
	return 0
}

// Return records that a client's connection has been reset, so that the client tries the cheap way.
func (l *Ledger) Return(now time.Duration, client Client) {
	if l.streak.covers(client.Address) {
		l.streak.noteTrial(now)
	}
	l.breakers.obtain(now, client).beginTrial(now)
}

// Hurry forgets all failures, because their cause may have ended. The existing connections on costlier ways may then be
// reset at once.
func (l *Ledger) Hurry(now time.Duration) { *l = Ledger{Policy: l.Policy, hurriedAt: now} }

// IsHurried reports whether Hurry applies to a connection that began at the given time.
// NotePathFailure ends the effect of Hurry.
func (l *Ledger) IsHurried(since time.Duration) bool {
	return since <= l.hurriedAt && l.streak.failures == 0
}

// Forget drops what is known about the clients that keep does not select.
func (l *Ledger) Forget(keep func(client netip.Addr) bool) {
	l.breakers.remove(func(b *breaker) bool { return !keep(b.client.Address) })
}

// NotePathFailure records that a client has received no byte on the cheap way, although the server has answered on the
// fallback. The attempt began at the given time.
func (l *Ledger) NotePathFailure(now time.Duration, client netip.Addr, began time.Duration) {
	l.streak.add(now, client, began)
}

// ClearPathFailures ends the effect of NotePathFailure. It is called when the server has answered on the cheap way,
// or when something else explains the failures.
func (l *Ledger) ClearPathFailures() { l.streak = streak{} }

// PathFailures returns the number of consecutive failures of the cheap way, and when new connections will try that way
// again.
func (l *Ledger) PathFailures() (failures int, until time.Duration) {
	return l.streak.failures, l.streak.avoidUntil
}

// Avoids reports whether a client's new connections should prefer the fallback because of NotePathFailure.
func (l *Ledger) Avoids(now time.Duration, client netip.Addr) bool {
	return l.streak.covers(client) && now < l.streak.avoidUntil
}

// A Lockout describes a device for which no way works.
type Lockout struct {
	Client netip.Addr
	// Failure is the outcome of the device's attempts on the cheap way. Age is the time since its last failed attempt.
	Failure Outcome
	Age     time.Duration
}

// Lockouts returns the locked-out devices whose last attempt is younger than maxAge, in no particular order.
// It lists each address once, and omits an address from which another program has logged in within maxAge.
func (l *Ledger) Lockouts(now, maxAge time.Duration) (all []Lockout) {
	isOut := func(b *breaker) bool { return b.lockouts > 0 && isWithin(now, b.judgedAt, maxAge) }
	isIn := func(b *breaker) bool { return b.lockouts == 0 && isWithin(now, b.provenAt, maxAge) }
	for address, breakers := range l.breakers.byAddress {
		if i := slices.IndexFunc(breakers, isOut); i >= 0 && !slices.ContainsFunc(breakers, isIn) {
			all = append(all, Lockout{Client: address, Failure: breakers[i].cause, Age: now - breakers[i].judgedAt})
		}
	}
	return all
}
