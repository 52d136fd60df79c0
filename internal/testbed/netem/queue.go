package netem

import (
	"errors"
	"math/rand/v2"
	"time"
)

// These errors say why a packet does not arrive.
var (
	ErrFull = errors.New("the link's queue is full")
	ErrLost = errors.New("the link lost the packet")
)

// A Queue models one direction of a link. It is not safe for concurrent use.
type Queue struct {
	random      *rand.Rand
	busyUntil   time.Time // busyUntil is when the last queued packet has been transmitted.
	lastArrival time.Time
	refilled    time.Time // refilled is when the policer's bucket is full again.
}

// NewQueue returns an empty queue that draws loss and jitter from random.
func NewQueue(random *rand.Rand) *Queue { return &Queue{random: random} }

// Backlog returns how long a packet that is sent now waits for its transmission to start.
func (q *Queue) Backlog(now time.Time) time.Duration { return max(q.busyUntil.Sub(now), 0) }

// Send returns the travel time of a packet of the given size, or [ErrFull] or [ErrLost]. A lost
// packet still occupies the link. The link's parameters may change from one packet to the next.
func (q *Queue) Send(link Link, now time.Time, size int) (time.Duration, error) {
	if !q.conforms(link.Policer, now, size) {
		return 0, ErrFull
	}
	delay := q.Backlog(now) + link.TransmissionTime(size)
	if link.Rate > 0 && link.Queue > 0 && delay > link.TransmissionTime(link.Queue) {
		return 0, ErrFull
	}
	q.busyUntil = now.Add(delay)
	if q.random.Float64() < link.Loss {
		return 0, ErrLost
	}
	delay += link.Delay + time.Duration(q.random.Float64()*float64(link.Jitter))
	if link.Tail > 0 {
		delay += time.Duration(q.random.ExpFloat64() * float64(link.Tail))
	}
	// Distinct arrival times let the receiver run between packets under any schedule.
	delay = max(delay, q.lastArrival.Sub(now)+time.Microsecond)
	q.lastArrival = now.Add(delay)
	return delay, nil
}

// conforms reports whether the policer has tokens for a packet, and takes them if so.
func (q *Queue) conforms(p Policer, now time.Time, size int) bool {
	tokens := Link{Rate: p.Rate}
	debt := max(q.refilled.Sub(now), 0) + tokens.TransmissionTime(size)
	if p.Rate > 0 && debt > tokens.TransmissionTime(p.Burst) {
		return false
	}
	q.refilled = now.Add(debt)
	return true
}
