package logins

import (
	"time"

	"sheaf/engine/status"
)

// This file judges the clients whose logins cannot be read. A visit is such a client's connection that ends at once.
//
// A client that a server turns away makes one visit after another, in every protocol. So do health checks, and devices
// that connect for each message, with the same sizes and at the same pace. A run of visits is therefore a problem only
// with one of two further signs: the server's last word on each visit is an error, or the client used to stay connected
// and now gives up after an answer. The file exchange.go finds those signs in a connection.

const (
	// minVisits is how many visits make a run.
	minVisits = 5
	// minStay is how long a connection must last to show that its client means to stay.
	minStay = time.Minute
)

// Visits describes the run of visits that a client is making. It is zero if there is none.
type Visits struct {
	Count int
	At    time.Duration // At is when the last visit ended.
	// HaveErrors is set if the latest visits have all ended with an error. HTTPStatus is that of the last one, or 0.
	HaveErrors bool
	HTTPStatus uint16
	// FollowStay is set if the run began after the server had ended a lasting connection.
	FollowStay bool
}

// IsProblem reports whether the visits show a server that turns the client away.
func (v *Visits) IsProblem() bool { return v.HaveErrors || v.FollowStay }

// A visitRun counts a client's visits since the last sign that the server serves it.
type visitRun struct {
	count  int
	errors int // errors counts the latest visits that have all ended with an error.
	// These describe the last visit.
	beganAt, at time.Duration
	httpStatus  uint16

	longestGap time.Duration
	// stayEndedAt is when the server ended a lasting connection that no visits had accompanied, or 0.
	stayEndedAt time.Duration
}

// isCurrent reports whether the run has a visit, and may have another.
func (r *visitRun) isCurrent(now time.Duration) bool {
	if r.count < minVisits {
		return r.count > 0 && now-r.at < status.Recent
	}
	return now-r.at < min(calmTime(r.longestGap), status.Recent)
}

// add counts a visit.
func (r *visitRun) add(now time.Duration, c *conn) {
	word := c.exchange.lastWord
	followsStay := r.count == 0 && now-r.stayEndedAt < status.Recent
	switch {
	case word.kind == wordSuccess:
		*r = visitRun{}
		return
	case r.isCurrent(now):
		r.longestGap = max(r.longestGap, now-r.at)
	case !followsStay:
		*r = visitRun{}
	}

	r.count++
	r.errors++
	if word.kind != wordError {
		r.errors = 0
	}
	if c.hasClientGoneOn() {
		r.stayEndedAt = 0
	}
	r.beganAt = c.askedAt
	r.at = now
	r.httpStatus = word.httpStatus
}

func (r *visitRun) describe(now time.Duration) Visits {
	if r.count < minVisits || !r.isCurrent(now) {
		return Visits{}
	}
	return Visits{
		Count:      r.count,
		At:         r.at,
		HaveErrors: r.errors >= minVisits,
		HTTPStatus: r.httpStatus,
		FollowStay: r.stayEndedAt != 0,
	}
}

// followVisit updates the run of a connection's client. It must be called once for a connection that has been closed,
// and may be called at any time for an open one.
func (t *Table) followVisit(now time.Duration, c *conn) {
	if c.login != loginHidden || c.client.hasID {
		return
	}
	run := &c.client.visits
	until := c.closedAt
	if c.closing.isOpen() {
		until = now
	}

	// The client's request may have waited for a window, so a visit can take as long as an acknowledgement.
	length := until - c.askedAt
	if length < t.ackTimeout() {
		if !c.closing.isOpen() && !c.exchange.isRefusedCheck() {
			run.add(now, c)
			c.client.visitedAt = now
			c.client.touch(now)
		}
		return
	}

	// A connection from before the run says little about errors, because it may belong to another program.
	run.stayEndedAt = 0
	if c.askedAt >= run.beganAt {
		*run = visitRun{}
	}
	isStay := length >= minStay && c.closing.isByServer() && !c.wasLongPoll()
	areVisitsHabit := c.client.visitedAt != 0 && until-c.client.visitedAt < status.Recent
	if isStay && !areVisitsHabit {
		*run = visitRun{stayEndedAt: until}
		c.client.touch(now)
	}
}
