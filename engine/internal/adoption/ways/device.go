package ways

import (
	"slices"
	"time"
)

// FirstPause is how long a device stays on a costlier way before its first trial.
const FirstPause = 3 * time.Minute

// pauses precede the trials of one device. The second still catches a fault that passes, and the first four take more
// than a day together with the fifth.
var pauses = [...]time.Duration{FirstPause, 6 * time.Minute, time.Hour, 8 * time.Hour, 24 * time.Hour}

const (
	// A trial has failed if the device is back on a costlier way within relapseTime. After a success, that is true only
	// within returnTime, in which another program at the same address may have had that success.
	relapseTime, returnTime = 30 * time.Minute, 2 * time.Minute
	// afterFlap is the least index into pauses for a device that a further outage has diverted within relapseTime.
	afterFlap = 2
	// A stuck device searches again after minRest, which doubles up to maxRest.
	minRest, maxRest = 30 * time.Second, time.Hour
	// A device is expected back within absenceFactor times the interval between its last two failures, or within minAbsence.
	absenceFactor, minAbsence = 3, time.Minute
	// memory is how long a device is remembered after its last attempt or the end of its pause, if room is needed.
	memory = relapseTime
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
	// home is the way that it normally takes, and candidate the one that a search or a trial tries.
	home, candidate Way
	// failure is the outcome that has begun its last search.
	failure Outcome
	// failures counts the failed attempts in this state.
	failures int
	// judgedAt is when an attempt last changed the fields above. Attempts that began earlier say nothing new.
	judgedAt time.Duration
	// hasMetOutage is set if an outage has cost it an attempt since it was last connected. It may have backed off, so that
	// each further attempt takes minutes, and a trial therefore ends at its first failure.
	hasMetOutage bool

	// pause is an index into pauses, and trialAt is when that pause ends. triedAt is when the last trial began, until
	// it has failed.
	pause            int
	trialAt, triedAt time.Duration

	// rest is the time between its searches, and is zero until one has failed. searchAt is when the next may begin.
	rest, searchAt time.Duration
	// hasDroppedSearch is set once dropStaleSearch has ended one of those searches.
	hasDroppedSearch bool
	// hasMissedTurn is set if another program has made the attempt that was chosen for this state.
	hasMissedTurn bool

	// failedAt is when an attempt has last failed, and absence is how soon after that the device is expected back.
	failedAt, absence time.Duration
	// lastWayFailedAt is when the last way has failed, and ownFaultsSince when the device began to fail by its own fault.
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

// hasWorked reports whether an outcome makes an attempt a success. TLS can hide that a device has got in. On such a
// way, it is enough to get past the handshake, or the refusal of a copy, that has made the device leave its way.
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
	case home > d.home: // The way that it has left now may soon work again.
		d.trialAt = 0
		d.beginPause(now, false)
	}
	d.home, d.rest, d.hasDroppedSearch = home, 0, false
	d.hasMetOutage = false
	d.enter(now, settled)
}

// isRelapse reports whether a device that lands on a costlier way now has failed a trial.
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
	case now < d.trialAt: // It is still waiting for an earlier reason.
		return
	default:
		d.pause = 0
	}
	d.trialAt, d.triedAt = now+pauses[d.pause], 0
}

// noteFailure records the times of a failed attempt.
func (d *device) noteFailure(now time.Duration, l Ladder, taken Way, o Outcome) {
	isFresh := d.state == settled && d.failures == 0 && !isWithin(now, d.failedAt, memory)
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

// fail follows a failed attempt on a way, which may be costlier than the one that was chosen. If isOutweighed is set,
// the failure begins no search.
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
		if d.failures >= l.TrialPatience || d.hasMetOutage {
			d.tryOn(now, taken)
		}
	case d.state == stuck && now < d.searchAt, isOutweighed:
		d.failure = o
	case d.state == stuck, d.failures >= l.Patience, o == Refused:
		d.failure, d.candidate = o, d.home
		d.searchOn(now, l, taken)
	}
}

// bar moves a device to the last way. A certificate rarely changes and each trial costs an attempt, so the longest pause
// follows. If the last way has failed the device too, its certificate is the likely cause, and may soon be replaced.
//
// isShared is set if a program that looks the same has used the cheapest way. The pause then lasts only until the
// certificate is expected back, because it may belong to a command that somebody has run once.
func (d *device) bar(now time.Duration, l Ladder, isShared bool) {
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

// searchOn chooses the way after the candidate. It leaves out those that have led to the way just taken.
func (d *device) searchOn(now time.Duration, l Ladder, taken Way) {
	next := l.after(d.candidate)
	for next != d.home && d.candidate < next && next <= taken {
		next = l.after(next)
	}
	d.candidate = next
	if next != d.home {
		d.enter(now, searching)
		return
	}
	d.rest = min(max(2*d.rest, minRest), maxRest)
	d.searchAt = now + d.rest
	d.enter(now, stuck)
}

// suspendSearch lets a device try its home again, because its candidate has given it no byte. That way may never answer,
// or an outage of the server may explain the earlier failures too. One more failure starts the next search.
func (d *device) suspendSearch(now time.Duration, l Ladder) {
	d.enter(now, settled)
	d.failures = l.Patience - 1
}

// dropStaleSearch lets a device try its home again if a repeated search has stood still, as it does while the device is
// on the direct path. All ways have failed before, so the server is the likely cause, and may have recovered since.
// It does so only once, because a device that rarely connects must still get to try the other ways.
func (d *device) dropStaleSearch(now time.Duration) {
	if d.state == searching && d.rest != 0 && !d.hasDroppedSearch && now-d.judgedAt >= FirstPause {
		d.hasDroppedSearch = true
		d.enter(now, stuck)
	}
}

// isIdle reports whether nothing is lost if the device is forgotten.
func (d *device) isIdle(now time.Duration) bool {
	return now-max(d.judgedAt, d.triedAt, d.trialAt) >= memory
}
