package ways

import (
	"net/netip"
	"slices"
	"time"
)

const (
	// MaxDevices limits the devices that a ledger remembers. At the limit, idle devices are evicted. A device that still
	// does not fit always takes the cheapest way.
	MaxDevices = 4096
	// firstTrialTime is how long the other devices wait for the result of the first device's trial. A success ends the wait.
	firstTrialTime = 10 * time.Second
	// followTime is how long after a trial that has not failed the other devices may follow together.
	followTime = time.Minute
)

// A Ledger records the outcomes of one site's connections to one server, and chooses the way for each new connection. Only
// its Ladder must be set.
type Ledger struct {
	Ladder Ladder

	devices   table
	successes successes
	streak    streak
	// followAt is when the other devices may follow the device that has begun a trial. It is zero if the last trial has
	// failed.
	followAt time.Duration
	// hurriedAt is when Hurry was last called.
	hurriedAt time.Duration
}

// An Attempt is a connection whose way a ledger has chosen.
type Attempt struct {
	Client Client
	Began  time.Duration
	// Way is the cheapest way that the connection may take.
	Way Way
	// IsSearch is set if Way is only the candidate of a search, because the device's home way has failed.
	IsSearch bool
	// Failure is the outcome that last made the device leave a way.
	Failure Outcome
	// HasWorked is set if the client is known to have used the cheapest way before.
	HasWorked bool
}

func (l *Ledger) find(client Client) *device { return l.devices.find(client, l.Ladder) }

func (l *Ledger) device(now time.Duration, client Client) *device {
	return l.devices.obtain(now, client, l.Ladder)
}

// attempt describes a client's connection, given the present state.
func (l *Ledger) attempt(began time.Duration, client Client) Attempt {
	a := Attempt{Client: client, Began: began, Way: l.Ladder.First, HasWorked: l.successes.byClient[client] != 0}
	if d := l.find(client); d != nil {
		a.Way, a.Failure, a.IsSearch = d.way(), d.failure, d.state == searching
	}
	return a
}

// Choose returns the way for a client's new connection. If the device's pause has ended, the connection is a trial.
func (l *Ledger) Choose(now time.Duration, client Client) Attempt {
	if d := l.find(client); d != nil {
		d.advance(now, l.Ladder)
	}
	return l.attempt(now, client)
}

// Presume is like Choose for a connection whose program is not known yet. Of the programs at the address, it assumes the one
// that needs the costliest way.
func (l *Ledger) Presume(now time.Duration, address netip.Addr) Attempt {
	presumed := l.attempt(now, Client{Address: address})
	for i, d := range l.devices.byAddress[address] {
		if a := l.Choose(now, d.client); i == 0 || a.Way > presumed.Way {
			presumed = a
		}
	}
	return presumed
}

// Identify corrects the result of Presume once the connection's program is known. The way never becomes costlier.
func (l *Ledger) Identify(a Attempt, program Program) Attempt {
	if program == AnyProgram || program == a.Client.Program {
		return a
	}
	own := l.attempt(a.Began, Client{Address: a.Client.Address, Program: program})
	if d := l.find(a.Client); d != nil && own.Way < a.Way {
		d.hasMissedTurn = true
	}
	own.Way = min(own.Way, a.Way)
	return own
}

// Report records the outcome of an attempt, and the way that it has taken. It returns whether the attempt has worked.
func (l *Ledger) Report(now time.Duration, a Attempt, taken Way, o Outcome) bool {
	if o == Used && a.Way == l.Ladder.First && taken != l.Ladder.Last {
		l.successes.add(now, a.Client)
	}
	isIncurable := o.isOwnFault() && !l.Ladder.changesAddress()
	known := l.find(a.Client)
	if known == nil && !o.isFailure() || isIncurable && (known == nil || !known.hasLeft(l.Ladder)) {
		return o == Used
	}
	d := l.device(now, a.Client)
	if o == Used && d.state == settled && min(a.Way, taken) == d.home {
		d.failures = 0 // The failures are not in a row, even if this attempt began before the last of them.
	}
	isNews := a.Began >= d.judgedAt || o == Unfit && d.way() != l.Ladder.Last // Another device may share the address.
	if !isNews || a.Began < l.hurriedAt {
		return o == Used
	}
	wasOnTrial, hasWorked := d.state == onTrial && d.home != l.Ladder.First, d.hasWorked(l.Ladder, taken, o)
	switch {
	case hasWorked:
		d.settle(now, l.Ladder, min(a.Way, taken))
	case o == Unfit:
		d.noteFailure(now, l.Ladder, taken, o)
		d.moveToLastWay(now, l.Ladder, a.HasWorked)
	case o == Unserved && d.state == searching && now-d.judgedAt >= l.Ladder.SearchTimeout:
		d.suspendSearch(now, l.Ladder)
	case o == Unserved, o == CutOff:
		d.hasMetOutage = true
	case o == Unclear && d.state != searching:
		d.hasMetOutage = false
	case d.holdsLastWay(now, l.Ladder, o):
		d.noteFailure(now, l.Ladder, taken, o)
	default:
		d.noteFailure(now, l.Ladder, taken, o)
		d.fail(now, l.Ladder, taken, o, !d.hasLeft(l.Ladder) && l.successes.outweigh(now, d, o))
	}
	if wasOnTrial && d.state != onTrial {
		l.endTrial(now, hasWorked)
	}
	return hasWorked
}

func (l *Ledger) endTrial(now time.Duration, hasWorked bool) {
	l.followAt = 0
	if hasWorked {
		l.followAt = now
	}
}

// Displace makes the last way a device's home. It is called if the last way works right after an attempt on the first way
// has failed.
func (l *Ledger) Displace(now time.Duration, client Client) {
	d := l.device(now, client)
	d.failure = NoLogin
	d.settle(now, l.Ladder, l.Ladder.Last)
}

// Divert records that a connection has taken a costlier way than the device's own failures call for. isOutage is set
// if the cheaper way was down.
func (l *Ledger) Divert(now time.Duration, client Client, isOutage bool) {
	for _, d := range l.devices.byAddress[client.Address] {
		if client.Program == AnyProgram || d == l.find(client) {
			l.divert(now, d, isOutage)
		}
	}
}

func (l *Ledger) divert(now time.Duration, d *device, isOutage bool) {
	isFlap := isOutage && isWithin(now, d.triedAt, relapseTime)
	if isFlap {
		d.pause = max(d.pause, afterFlap-1)
	}
	d.beginPause(now, isFlap || d.isRelapse(now, l.Ladder))
	if d.state != onTrial {
		return
	}
	if d.home != l.Ladder.First {
		l.endTrial(now, false)
	}
	d.enter(now, settled)
}

// ReturnTime returns the earliest time for resetting a client's connection that has been on a costlier way since the given
// time. A caller that resets the connection must call Return.
func (l *Ledger) ReturnTime(now time.Duration, client Client, since time.Duration) time.Duration {
	if l.IsHurried(since) {
		return l.hurriedAt
	}
	at, d := since+FirstPause, l.find(client)
	if d != nil && d.failure == Unfit && since < d.trialAt { // This pause can be shorter than FirstPause.
		at = d.trialAt
	}
	if l.streak.covers(client.Address) {
		at = max(at, l.streak.trialTime())
	}
	if d != nil {
		at = max(at, d.trialAt)
		if d.home != l.Ladder.First && now < l.followAt {
			at = max(at, l.followAt)
		}
	}
	return at
}

// Trials returns how many of a client's trials in a row have failed, up to a bound. If several connections may be reset,
// the client with the fewest should go first.
func (l *Ledger) Trials(client Client) int {
	if d := l.find(client); d != nil {
		return d.pause
	}
	return 0
}

// Return records that a client's connection has been reset, so that the client tries the cheapest way.
func (l *Ledger) Return(now time.Duration, client Client) {
	d := l.device(now, client)
	isFirstTrial := d.home != l.Ladder.First && (l.followAt == 0 || now >= l.followAt+followTime)
	if isFirstTrial {
		l.followAt = now + firstTrialTime
	}
	if l.streak.covers(client.Address) {
		l.streak.noteTrial(now)
	}
	d.hasMetOutage = false
	d.beginTrial(now, l.Ladder)
}

// Hurry forgets all failures, because their cause may have ended. The existing connections on costlier ways may then be
// reset at once.
func (l *Ledger) Hurry(now time.Duration) {
	*l = Ledger{Ladder: l.Ladder, successes: l.successes, hurriedAt: now}
}

// IsHurried reports whether Hurry applies to a connection that began at the given time. NotePathFailure ends the effect of
// Hurry.
func (l *Ledger) IsHurried(since time.Duration) bool {
	return since <= l.hurriedAt && l.streak.failures == 0
}

// Forget drops what is known about the clients that keep does not select.
func (l *Ledger) Forget(keep func(client netip.Addr) bool) {
	l.devices.remove(func(d *device) bool { return !keep(d.client.Address) })
}

// NotePathFailure records that a client has received no byte on the first way, although the server has answered on the last
// way. The attempt began at the given time.
func (l *Ledger) NotePathFailure(now time.Duration, client netip.Addr, began time.Duration) {
	l.streak.add(now, client, began)
}

// ClearPathFailures ends the effect of NotePathFailure. It is called when the server has answered on the first way, or when
// something else explains the failures.
func (l *Ledger) ClearPathFailures() { l.streak = streak{} }

// PathFailures returns the number of consecutive failures of the first way, and when new connections will try that way
// again.
func (l *Ledger) PathFailures() (failures int, until time.Duration) {
	return l.streak.failures, l.streak.avoidUntil
}

// Avoids reports whether a client's new connections should prefer the last way because of NotePathFailure.
func (l *Ledger) Avoids(now time.Duration, client netip.Addr) bool {
	return l.streak.covers(client) && now < l.streak.avoidUntil
}

// A Lockout describes a device for which no way works.
type Lockout struct {
	Client netip.Addr
	// Failure is the outcome of the device's attempts on its home way. Age is the time since its last failed attempt.
	Failure Outcome
	Age     time.Duration
}

// Lockouts returns the locked-out devices whose last attempt is younger than maxAge, in no particular order. It lists each
// address once, and omits an address from which another program has logged in within maxAge.
func (l *Ledger) Lockouts(now, maxAge time.Duration) (all []Lockout) {
	for address, devices := range l.devices.byAddress {
		for _, d := range devices {
			if age := d.age(now); d.backoff != 0 && age < maxAge {
				all = append(all, Lockout{Client: address, Failure: d.failure, Age: age})
				break
			}
		}
	}
	if len(all) == 0 {
		return nil
	}
	hasNeighbourIn := map[netip.Addr]bool{}
	for client, at := range l.successes.byClient {
		if d := l.find(client); isWithin(now, at, maxAge) && (d == nil || d.backoff == 0) {
			hasNeighbourIn[client.Address] = true
		}
	}
	return slices.DeleteFunc(all, func(o Lockout) bool { return hasNeighbourIn[o.Client] })
}
