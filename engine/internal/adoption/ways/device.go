package ways

import (
	"slices"
	"time"
)

// FirstPause is how long a device stays on a costlier way before its first trial.
const FirstPause = 3 * time.Minute

// pauses lists the waiting times before a device's successive trials. The second pause is short, so that a device recovers
// quickly from a transient fault. The five pauses add up to more than a day, so a device has at most four trials on its
// first day.
var pauses = [...]time.Duration{FirstPause, 6 * time.Minute, time.Hour, 8 * time.Hour, 24 * time.Hour}

const (
	// A trial has failed if the device is back on a costlier way within relapseTime. If the trial has had a successful
	// connection, the shorter returnTime applies. It covers the case that the success belonged to another program at the
	// same address.
	relapseTime, returnTime = 30 * time.Minute, 2 * time.Minute
	// afterFlap is the lowest index into pauses for a device that another outage diverts within relapseTime of its trial.
	afterFlap = 2
	// A stuck device searches again after a backoff that starts at minBackoff and doubles up to maxBackoff.
	minBackoff, maxBackoff = 30 * time.Second, time.Hour
	// A device's next attempt is expected within absenceFactor times the interval between its last two failures, or within
	// minAbsence if that is longer.
	absenceFactor, minAbsence = 3, time.Minute
	// retention is how long a device's record is protected from eviction after its last attempt or the end of its pause.
	retention = relapseTime
)

// A state says how a device's next connection is chosen. The package comment has the diagram.
type state uint8

const (
	settled state = iota
	searching
	stuck
	onTrial
)

// A device holds what is remembered about one client.
type device struct {
	client Client
	state  state
	// home is the way that the device normally takes. candidate is the way that a search or a trial is trying.
	home, candidate Way
	// failure is the outcome that started the device's last search.
	failure Outcome
	// failures counts the failed attempts in this state.
	failures int
	// judgedAt is when an attempt last changed the fields above. The outcomes of attempts that began earlier are ignored.
	judgedAt time.Duration
	// hasMetOutage is set if an attempt has failed in an outage since the device was last connected. The device may have
	// backed off, so that each further attempt takes minutes. A trial therefore ends at its first failure.
	hasMetOutage bool

	// pause is an index into pauses, and trialAt is when the current pause ends. triedAt is when the last trial began, or
	// zero if that trial has failed.
	pause            int
	trialAt, triedAt time.Duration

	// backoff is the time between the device's searches. It is zero until a search has failed. searchAt is the earliest time
	// for the next search.
	backoff, searchAt time.Duration
	// heldUntil is the time until which a repeated search may stay on the last way.
	heldUntil time.Duration
	// hasDroppedSearch is set once dropStaleSearch has ended a repeated search.
	hasDroppedSearch bool
	// hasMissedTurn is set if the way was chosen for this device in its current state, but the connection turned out to
	// belong to another program.
	hasMissedTurn bool

	// failedAt is when an attempt last failed. The device's next attempt is expected within absence of failedAt.
	failedAt, absence time.Duration
	// lastWayFailedAt is when an attempt last failed on the ladder's last way. ownFaultsSince is the time of the first
	// failure that looked like the device's own fault.
	lastWayFailedAt, ownFaultsSince time.Duration
}

func (d *device) enter(now time.Duration, next state) {
	d.state, d.failures, d.judgedAt = next, 0, now
	d.hasMissedTurn = false
}

// hasLeft reports whether the device's failures have taken it off the cheapest way.
func (d *device) hasLeft(l Ladder) bool { return d.state == searching || d.home != l.First }

// advance makes the changes of state that are due before a new connection.
func (d *device) advance(now time.Duration, l Ladder) {
	d.dropStaleSearch(now)
	hasGone := d.state == searching && d.hasMissedTurn && now >= d.failedAt+d.absence
	if hasGone {
		d.suspendSearch(now, l)
	}
	if d.state == settled && d.home != l.First && now >= d.trialAt {
		d.beginTrial(now, l)
	}
}

// way returns the way for the device's next connection.
func (d *device) way() Way {
	if d.state == searching || d.state == onTrial {
		return d.candidate
	}
	return d.home
}

// beginTrial records that the device is about to try the cheapest way.
func (d *device) beginTrial(now time.Duration, l Ladder) {
	d.triedAt = now
	if d.state == settled {
		d.candidate = l.First
		d.enter(now, onTrial)
	}
}

// hasWorked reports whether an outcome counts as a success. TLS can hide whether a login has succeeded. On an encrypted way,
// it is therefore enough that the device gets past the step that failed on its earlier way: the TLS handshake, or the
// broker's check of the client certificate.
func (d *device) hasWorked(l Ladder, taken Way, o Outcome) bool {
	if o == Used || o == Unclear && d.state == onTrial {
		return true
	}
	hasGotFurther := d.failure == NoHandshake && o > NoHandshake || d.failure == Refused && o == Unclear
	return d.hasLeft(l) && taken >= Encrypted && hasGotFurther
}

// settle makes a way the device's home.
func (d *device) settle(now time.Duration, l Ladder, home Way) {
	switch {
	case home == l.First:
	case d.state == onTrial, d.home == l.First:
		d.beginPause(now, d.isRelapse(now, l))
	case home > d.home: // The way that the device has just left may soon work again.
		d.trialAt = 0
		d.beginPause(now, false)
	}
	d.home, d.backoff, d.hasDroppedSearch = home, 0, false
	d.hasMetOutage = false
	d.enter(now, settled)
}

// isRelapse reports whether a device that moves to a costlier way now has thereby failed a trial.
func (d *device) isRelapse(now time.Duration, l Ladder) bool {
	if d.state == onTrial {
		return d.home != l.First || isWithin(now, d.triedAt, relapseTime)
	}
	return isWithin(now, d.triedAt, returnTime)
}

// beginPause sets the time of the next trial. Only a relapse makes the pause longer than the first.
func (d *device) beginPause(now time.Duration, isRelapse bool) {
	switch {
	case isRelapse:
		d.pause = min(d.pause+1, len(pauses)-1)
	case now < d.trialAt: // An earlier pause is still running.
		return
	default:
		d.pause = 0
	}
	d.trialAt, d.triedAt = now+pauses[d.pause], 0
}

// noteFailure records the times of a failed attempt.
func (d *device) noteFailure(now time.Duration, l Ladder, taken Way, o Outcome) {
	isFresh := d.state == settled && d.failures == 0 && !isWithin(now, d.failedAt, retention)
	if isFresh {
		d.ownFaultsSince = 0
	}
	if o.isOwnFault() && d.ownFaultsSince == 0 {
		d.ownFaultsSince = now
	}
	if taken == l.Last && d.hasLeft(l) {
		d.lastWayFailedAt = now
	}
	d.absence = minAbsence
	if d.failedAt != 0 {
		d.absence = min(max(absenceFactor*(now-d.failedAt), minAbsence), pauses[len(pauses)-1])
	}
	d.failedAt = now
}

// fail updates the state after a failed attempt. The way taken may be costlier than the way that was chosen. If isOutweighed
// is set, the failure does not start a search.
func (d *device) fail(now time.Duration, l Ladder, taken Way, o Outcome, isOutweighed bool) {
	d.failures++
	d.judgedAt = now
	if o == Refused {
		taken = l.Last - 1
	}
	switch {
	case d.state == searching:
		d.searchOn(now, l, taken)
	case d.state == onTrial && d.home != l.First:
		if d.failures >= l.TrialFailureLimit || d.hasMetOutage {
			d.tryOn(now, taken)
		}
	case d.state == stuck && now < d.searchAt, isOutweighed:
		d.failure = o
	case d.state == stuck, d.failures >= l.FailureLimit, o == Refused:
		d.failure, d.candidate = o, d.home
		d.searchOn(now, l, taken)
	}
}

// moveToLastWay moves a device whose certificate cannot be copied to the ladder's last way. Certificates rarely change and
// each trial costs an attempt, so the longest pause follows. However, if the device has failed on the last way too, the
// certificate is the likely cause and may soon be replaced, so the search continues.
//
// isShared is set if a program that looks the same has used the cheapest way. The certificate may then belong to a command
// that somebody ran once, so the pause lasts only until the certificate's next use is expected.
func (d *device) moveToLastWay(now time.Duration, l Ladder, isShared bool) {
	if d.state == searching && d.home == l.Last {
		d.pause, d.trialAt = 0, now
		d.searchOn(now, l, l.Last-1)
		return
	}
	d.failure, d.home, d.pause = Unfit, l.Last, len(pauses)-1
	d.trialAt, d.triedAt = now+pauses[d.pause], 0
	if isShared {
		d.pause, _ = slices.BinarySearch(pauses[:], d.absence)
		d.trialAt = now + pauses[d.pause]
	}
	if isShared && d.absence == minAbsence {
		d.trialAt = now + minAbsence
	}
	d.enter(now, settled)
}

// tryOn continues a trial with the next way that is cheaper than the device's home.
func (d *device) tryOn(now time.Duration, taken Way) {
	d.candidate = max(d.candidate, taken) + 1
	if d.candidate < d.home {
		d.enter(now, onTrial)
		return
	}
	d.beginPause(now, true)
	d.enter(now, settled)
}

// searchOn advances a search to the next candidate. It skips the ways up to the one that the failed attempt actually took.
// If no way is left, the device is stuck.
func (d *device) searchOn(now time.Duration, l Ladder, taken Way) {
	next := l.after(d.candidate)
	for next != d.home && d.candidate < next && next <= taken {
		next = l.after(next)
	}
	d.candidate, d.heldUntil = next, now+d.backoff
	if next != d.home {
		d.enter(now, searching)
		return
	}
	d.backoff = min(max(2*d.backoff, minBackoff), maxBackoff)
	d.searchAt = now + d.backoff
	d.enter(now, stuck)
}

// holdsLastWay reports whether a search stays on the last way in spite of a failure there. A broken program can make all the
// attempts of a search, so that a slower program that looks the same never gets the way that it needs. A repeated search
// therefore stays for as long as the backoff before it. A failure that the server may have caused holds nothing, because
// all devices would then be on the last way when the server recovers.
func (d *device) holdsLastWay(now time.Duration, l Ladder, o Outcome) bool {
	hasBrokenProgram := o == NoHandshake || d.ownFaultsSince != 0
	return l.MayHoldLast && d.state == searching && d.candidate == l.Last && now < d.heldUntil && hasBrokenProgram
}

// suspendSearch returns a device to its home way, because the device has received no byte on the candidate way. The
// candidate may never answer, or an outage of the server may explain the earlier failures too. One more failure starts the
// next search.
func (d *device) suspendSearch(now time.Duration, l Ladder) {
	d.enter(now, settled)
	d.failures = l.FailureLimit - 1
}

// dropStaleSearch returns a device to its home way if a repeated search has made no progress, as happens while the device is
// on the direct path. All ways have failed before, so the server is the likely cause, and it may have recovered since. A
// search is dropped only once, because a device that rarely connects must still get to try the other ways.
func (d *device) dropStaleSearch(now time.Duration) {
	if d.state == searching && d.backoff != 0 && !d.hasDroppedSearch && d.age(now) >= FirstPause {
		d.hasDroppedSearch = true
		d.enter(now, stuck)
	}
}

// age returns the time since the last attempt that has failed or has changed the state.
func (d *device) age(now time.Duration) time.Duration { return now - max(d.judgedAt, d.failedAt) }

// isIdle reports whether nothing is lost if the device is forgotten.
func (d *device) isIdle(now time.Duration) bool {
	return now-max(d.judgedAt, d.triedAt, d.trialAt) >= retention
}
