package ways

import (
	"maps"
	"net/netip"
	"time"
)

const (
	// MaxDevices bounds the devices that a ledger remembers. At the bound, the idle ones are forgotten, and a further
	// one always takes the cheapest way.
	MaxDevices = 4096
	// pioneerTime is how long the other devices wait for the result of a trial, unless it works earlier.
	pioneerTime = 10 * time.Second
	// followTime is how long after a trial that has not failed the other devices may follow together.
	followTime = time.Minute
)

// A Ledger holds what the connections of one site to one server have shown. Only its Ladder must be set.
type Ledger struct {
	Ladder Ladder

	devices map[netip.Addr]*device
	streak  streak
	// followAt is when the devices may follow the one that has begun a trial, or zero if the last trial has failed.
	followAt time.Duration
	// hurriedAt is when the devices were asked to return at once.
	hurriedAt time.Duration
}

// An Attempt is a connection whose way a ledger has chosen.
type Attempt struct {
	Client netip.Addr
	Began  time.Duration
	// Way is the cheapest that the connection may take.
	Way Way
	// IsSearch is set if the device only tries that way, because its own has failed.
	IsSearch bool
	// Failure is the outcome with which the device has last left a way.
	Failure Outcome
}

// device returns the record of a client. At the bound, that may be one that is not kept.
func (l *Ledger) device(now time.Duration, client netip.Addr) *device {
	if d := l.devices[client]; d != nil {
		return d
	}
	if l.devices == nil {
		l.devices = map[netip.Addr]*device{}
	}
	if len(l.devices) == MaxDevices {
		maps.DeleteFunc(l.devices, func(_ netip.Addr, d *device) bool { return d.isIdle(now) })
	}
	d := &device{home: l.Ladder.First}
	if len(l.devices) < MaxDevices {
		l.devices[client] = d
	}
	return d
}

// Choose returns the way for a client's new connection. Once a device's pause has ended, that is its trial.
func (l *Ledger) Choose(now time.Duration, client netip.Addr) Attempt {
	a := Attempt{Client: client, Began: now, Way: l.Ladder.First}
	d := l.devices[client]
	if d == nil {
		return a
	}
	d.dropStaleSearch(now)
	if d.state == settled && d.home != l.Ladder.First && now >= d.trialAt {
		d.beginTrial(now, l.Ladder)
	}
	a.Way, a.Failure = d.way(), d.failure
	a.IsSearch = d.state == searching
	return a
}

// Report records the outcome of an attempt, and the way that it has taken. It returns whether the attempt has worked.
func (l *Ledger) Report(now time.Duration, a Attempt, taken Way, o Outcome) bool {
	known := l.devices[a.Client]
	if known == nil && !o.isFailure() {
		return o == Used
	}
	d := l.device(now, a.Client)
	isNews := a.Began >= d.judgedAt || o == Unfit && d.way() != l.Ladder.Last // Another device may share the address.
	if !isNews || a.Began < l.hurriedAt {
		return o == Used
	}
	wasOnTrial, hasWorked := d.state == onTrial && d.home != l.Ladder.First, d.hasWorked(l.Ladder, taken, o)
	switch {
	case hasWorked:
		d.settle(now, l.Ladder, min(a.Way, taken))
	case o == Unfit:
		d.bar(now, l.Ladder)
	case o == Unserved && d.state == searching && now-d.judgedAt >= l.Ladder.SearchTimeout:
		d.suspendSearch(now, l.Ladder)
	case o == Unserved, o == CutOff:
		d.hasMetOutage = true
	case o == Unclear && d.state != searching:
		d.hasMetOutage = false
	default:
		d.fail(now, l.Ladder, taken, o)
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

// Displace records that the last way works for a device, right after the first has cost it an attempt.
func (l *Ledger) Displace(now time.Duration, client netip.Addr) {
	d := l.device(now, client)
	d.failure = NoLogin
	d.settle(now, l.Ladder, l.Ladder.Last)
}

// Divert records that a connection has taken a costlier way than the device's own failures call for. isOutage is set
// if the cheaper way was down.
func (l *Ledger) Divert(now time.Duration, client netip.Addr, isOutage bool) {
	d := l.devices[client]
	if d == nil {
		return
	}
	isFlap := isOutage && d.wasTriedWithin(now, relapseTime)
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

// ReturnTime returns when a client's connection may be reset, which has been on a costlier way since the given time.
// The caller must call Return if it does so.
func (l *Ledger) ReturnTime(now time.Duration, client netip.Addr, since time.Duration) time.Duration {
	if l.IsHurried(since) {
		return l.hurriedAt
	}
	at := since + FirstPause
	if l.streak.covers(client) {
		at = max(at, l.streak.trialTime())
	}
	if d := l.devices[client]; d != nil {
		at = max(at, d.trialAt)
		if d.home != l.Ladder.First && now < l.followAt {
			at = max(at, l.followAt)
		}
	}
	return at
}

// Trials returns how many of a client's trials in a row have failed, up to a bound. If several connections may be reset,
// the client with the fewest should go first.
func (l *Ledger) Trials(client netip.Addr) int {
	if d := l.devices[client]; d != nil {
		return d.pause
	}
	return 0
}

// Return records that a client's connection has been reset, so that the client tries the cheapest way.
func (l *Ledger) Return(now time.Duration, client netip.Addr) {
	d := l.device(now, client)
	isPioneer := d.home != l.Ladder.First && (l.followAt == 0 || now >= l.followAt+followTime)
	if isPioneer {
		l.followAt = now + pioneerTime
	}
	if l.streak.covers(client) {
		l.streak.noteTrial(now)
	}
	d.hasMetOutage = false
	d.beginTrial(now, l.Ladder)
}

// Hurry forgets all failures, because their reason may have ended. The connections so far may be reset at once.
func (l *Ledger) Hurry(now time.Duration) { *l = Ledger{Ladder: l.Ladder, hurriedAt: now} }

// IsHurried reports whether Hurry applies to a connection from the given time. A failure ends its effect.
func (l *Ledger) IsHurried(since time.Duration) bool {
	return since <= l.hurriedAt && l.streak.failures == 0
}

// Forget drops what is known about the clients that keep does not select.
func (l *Ledger) Forget(keep func(client netip.Addr) bool) {
	maps.DeleteFunc(l.devices, func(client netip.Addr, _ *device) bool { return !keep(client) })
}

// Blame records that the first way has given a client no byte, whereas the last has. The attempt began at the given time.
func (l *Ledger) Blame(now time.Duration, client netip.Addr, began time.Duration) {
	l.streak.add(now, client, began)
}

// Acquit ends the effect of Blame, because the first way has answered, or something else explains its failures.
func (l *Ledger) Acquit() { l.streak = streak{} }

// Blamed returns how often the first way has been blamed in a row, and when new connections will try it again.
func (l *Ledger) Blamed() (failures int, until time.Duration) {
	return l.streak.failures, l.streak.avoidUntil
}

// Avoids reports whether a client's new connections should prefer the last way because of Blame.
func (l *Ledger) Avoids(now time.Duration, client netip.Addr) bool {
	return l.streak.covers(client) && now < l.streak.avoidUntil
}

// A Lockout describes a device for which no way works.
type Lockout struct {
	Client netip.Addr
	// Failure is how its attempts end on its own way, and Age is the time since the last one did.
	Failure Outcome
	Age     time.Duration
}

// Lockouts returns those whose last attempt is younger than maxAge, in no order.
func (l *Ledger) Lockouts(now, maxAge time.Duration) (all []Lockout) {
	for client, d := range l.devices {
		if age := now - d.judgedAt; d.rest != 0 && age < maxAge {
			all = append(all, Lockout{Client: client, Failure: d.failure, Age: age})
		}
	}
	return all
}
