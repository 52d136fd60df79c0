//go:build linux

package simulate

import (
	"fmt"
	"time"
)

// A subject names something that the hosts can observe. It is the same in every run of a scenario.
type subject struct {
	client int
	what   string
}

func (s subject) String() string { return fmt.Sprintf("client %d: %s", s.client, s.what) }

// A category says what an event is about. The permitted differences depend on it.
type category int

const (
	// These events are expectations, which begin at one time and are met at a later one.
	setUp       category = iota // A session reaches a server.
	unconfirmed                 // A message arrives that needs no reply.
	confirmed                   // A message arrives that needs one.
	prompt                      // Any other pdu or a close arrives.
	death                       // An end notices that the other has fallen silent.
	reset                       // An end notices that a gateway has lost the connection.

	// These events are failures.
	falseAccept // A connection succeeds although the server does not listen.
	dialFailed  // A connection is refused or times out, and its server is not the cause.
	setUpFailed // A connection fails before the welcome.
	broke       // A connection fails afterwards, although its other end is still there.
	ghost       // A server accepts an attempt after the client has given it up.
	falseClose  // A client that waits for the close gets it before the server has closed.
	slotsFull   // A client cannot publish, because too many messages await their reply.
	corrupted   // An end receives something that the other has not sent.
)

// An event is an expectation or a failure.
type event struct {
	subject
	category  category
	attempt   *attempt // attempt is the connection, or the last one that was tried.
	observer  *party   // observer is the end that waits for an expectation, or nil.
	began     time.Duration
	ended     time.Duration // ended is zero while an expectation has not been met.
	size      int           // size is the length of a pdu.
	unwritten bool          // unwritten is set until the sender's socket has taken the pdu.
	isEnd     bool          // isEnd marks the expectation that the observer notices the end of the connection.
}

// took returns how long an expectation has lasted. If the observer left before the expectation was met,
// the result is a lower bound.
func (e *event) took() time.Duration {
	switch server := e.attempt.server; {
	case e.ended != 0:
		return e.ended - e.began
	case e.observer == nil:
	case e.observer.left:
		return e.observer.endedAt - e.began
	case e.observer.conn == nil && server.Failure != "" && e.attempt.began < server.End:
		return server.At - e.began // The server has failed before it got the hello.
	}
	return never
}

// until returns when the event ended, or when it could no longer end.
func (e *event) until() time.Duration {
	if e.took() < never {
		return e.began + e.took()
	}
	return max(e.began, e.attempt.parties[clientRole].endedAt, e.attempt.parties[serverRole].endedAt)
}

// A record holds what the hosts have observed in one run.
type record struct {
	expectations, failures map[subject]*event
	attempts               []*attempt
}

// expect begins an expectation. The caller holds the trial's mutex, as for the next two methods.
func (t *trial) expect(c category, a *attempt, observer *party, what string) *event {
	e := &event{subject: subject{a.number, what}, category: c, attempt: a, observer: observer, began: t.w.now()}
	t.expectations[e.subject] = e
	return e
}

// meet ends an expectation, unless it is nil or has ended.
func (t *trial) meet(e *event) {
	if e != nil && e.ended == 0 {
		e.ended = t.w.now()
		t.w.note("%v after %v", e.subject, e.took())
	}
}

// recordFailure records a failure. Breaks and false accepts are numbered, so that their counts are compared.
// Of the other kinds, it only matters whether they happen.
func (t *trial) recordFailure(c category, a *attempt, what string) {
	s := subject{a.number, what}
	t.w.note("FAILURE %v, in attempt %d", s, a.serial)
	for n := 2; t.failures[s] != nil; n++ {
		if c != broke && c != falseAccept {
			return
		}
		s.what = fmt.Sprintf("%s (%d times)", what, n)
	}
	t.failures[s] = &event{subject: s, category: c, attempt: a, began: a.began, ended: t.w.now()}
}
