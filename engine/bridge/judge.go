package bridge

import (
	"math"
	"slices"
	"time"

	"sheaf/engine/status"
)

const (
	// graceTime is how long a message may wait in addition to the tunnel's delay in both directions.
	// That delay counts as at least graceTime.
	graceTime = 10 * time.Second
	// absenceTime is how long mosquitto may be silent or disconnected before the judge reports it. It covers a failed
	// attempt to connect and mosquitto's longest pause, and also two ping intervals.
	absenceTime = 90 * time.Second
	// copyLag is how much later than on the bridge's connection a message may arrive on the watch connection.
	copyLag = 2 * time.Second
	// maxWaiting limits the messages that the judge tracks. Further messages are ignored until there is room.
	maxWaiting = 1 << 15

	// If the mean round trip is queueingFactor times the fastest or more, the bottleneck is the link or the broker,
	// and not the limit on messages in flight.
	queueingFactor = 4
	// The suggested limit on messages in flight carries twice the devices' rate, and also delivers the waiting messages
	// within drainTime. It is a multiple of limitStep.
	drainTime = time.Minute
	limitStep = 50
)

// A Connection is what is known about the bridge's connection to the central broker.
type Connection uint8

// These are the states of that connection.
const (
	Unseen Connection = iota // The gateway cannot see whether there is one.
	Down
	Idle // The broker has accepted it, and no message awaits an acknowledgement.
	Busy // A message awaits its acknowledgement, and there is room for more.
	Full // Messages may be waiting for room among those in flight.
)

// Evidence is a sample of what the gateway has seen of the bridge's connection.
type Evidence struct {
	Connection Connection
	// Answers counts the central broker's acknowledgements on a connection that is not relayed.
	Answers uint64
	// IsTunnelUp is false during an outage, which explains a bridge that is down.
	IsTunnelUp bool
	// Delay is how long the tunnel may hold back a message, and again its acknowledgement.
	Delay time.Duration

	// These fields are zero unless the connection is relayed.
	load     load
	inflight status.BridgeInflight
}

// An arrival is a message that the site's broker has accepted. The fingerprint 0 stands for any stored
// messages that the gateway has not seen.
type arrival struct {
	message fingerprint
	at      time.Time
}

// A judge decides whether a bridge delivers, by the age of the oldest waiting message.
// It cannot see mosquitto's queue, so it keeps a model of that queue. A message leaves the model when the central
// broker acknowledges it or a later message. Messages that mosquitto has dropped or let expire leave the model when
// the connection shows that the queue is empty.
type judge struct {
	// lastSeenAt is when the site's broker was last known to run. excusedAt is when the bridge was last not known to be
	// disconnected while the tunnel was up.
	lastSeenAt, excusedAt time.Time
	// watchedSince is when the watch connection was opened. It is zero while there is none.
	watchedSince time.Time
	// blockedAt is the time of the last sample at which the bridge had no connection or no tunnel.
	// A message's wait before that time does not count as overdue.
	blockedAt time.Time
	// progressAt is when a message was last known to be on its way.
	progressAt time.Time
	waiting    []arrival
	// overflowAt is when a message was last left out of waiting.
	overflowAt time.Time
	answers    uint64
}

func newJudge(now time.Time) judge { return judge{lastSeenAt: now, excusedAt: now, blockedAt: now} }

// accept records a message that the bridge must forward.
func (j *judge) accept(now time.Time, message fingerprint) {
	if len(j.waiting) < maxWaiting {
		j.waiting = append(j.waiting, arrival{message, now})
	} else {
		j.overflowAt = now
	}
}

// connect records a new relayed connection. mosquitto may have stored messages that the gateway has not seen.
func (j *judge) connect(now time.Time) {
	j.blockedAt = now
	j.progressAt = now
	j.accept(now, 0)
}

// settle records that a message has left the queue.
func (j *judge) settle(now time.Time, message fingerprint) {
	j.progressAt = now
	if message != 0 {
		j.waiting = j.waiting[1+slices.IndexFunc(j.waiting, func(a arrival) bool { return a.message == message }):]
	}
}

// forget removes the messages that have arrived up to a time.
func (j *judge) forget(until time.Time) {
	for len(j.waiting) > 0 && !j.waiting[0].at.After(until) {
		j.waiting = j.waiting[1:]
	}
	if len(j.waiting) == 0 {
		j.waiting = nil
	}
}

// follow brings the model of the queue up to date.
func (j *judge) follow(now time.Time, e Evidence, maxWait time.Duration) {
	if e.Answers != j.answers {
		j.waiting = j.waiting[min(e.Answers-j.answers, uint64(len(j.waiting))):]
		j.answers = e.Answers
		j.progressAt = now
	}
	if e.Connection != Idle {
		j.progressAt = now
	}
	switch e.Connection {
	case Unseen:
		j.forget(now.Add(-maxWait))
	case Idle:
		j.forget(j.progressAt.Add(copyLag))
	case Busy:
		j.forget(e.load.oldest.Add(-copyLag))
	}
	if e.Connection != Down || !e.IsTunnelUp {
		j.excusedAt = now
	}
	if e.Connection < Idle || !e.IsTunnelUp {
		j.blockedAt = now
	}
}

// sample takes the next evidence, and returns the fields of the status that follow from it.
func (j *judge) sample(now time.Time, e Evidence) (b status.Bridge) {
	maxWait := graceTime + max(graceTime, 2*e.Delay)
	j.follow(now, e, maxWait)
	oldest := e.load.oldest
	if len(j.waiting) > 0 && (oldest.IsZero() || j.waiting[0].at.Before(oldest)) {
		oldest = j.waiting[0].at
	}
	hasSeenAll := !j.watchedSince.IsZero() && now.Sub(j.watchedSince) >= maxWait && now.Sub(j.overflowAt) >= maxWait
	switch {
	case e.Connection != Unseen && !oldest.IsZero():
		b.Waiting = now.Sub(oldest)
	case e.Connection == Unseen && hasSeenAll:
		b.AcceptedIn = maxWait
	}
	isOverdue := min(b.Waiting, now.Sub(j.blockedAt)) >= maxWait
	switch {
	case e.Connection < Idle && now.Sub(j.lastSeenAt) >= absenceTime:
		b.Condition = status.BridgeSilent
	case now.Sub(j.excusedAt) >= absenceTime:
		b.Condition = status.BridgeDisconnected
	case isOverdue && e.Connection == Idle:
		b.Condition = status.BridgeStalled
	case isOverdue:
		b.Condition = status.BridgeBehind
		b.Inflight.Needed = j.neededLimit(e)
	}
	return b
}

// neededLimit returns a limit on messages in flight with which the bridge would keep up,
// or 0 if that limit is not the cause.
func (j *judge) neededLimit(e Evidence) uint16 {
	if e.Connection != Full || e.inflight.Limit == 0 || e.load.mean >= queueingFactor*e.load.fastest {
		return 0
	}
	needed := 2 * float64(e.inflight.Limit)
	if n := len(j.waiting); n > 0 {
		span := max(j.waiting[n-1].at.Sub(j.waiting[0].at), graceTime)
		rate := 2*float64(n)/span.Seconds() + float64(n)/drainTime.Seconds()
		needed = max(needed, rate*e.load.mean.Seconds())
	}
	return uint16(min(math.Ceil(needed/limitStep)*limitStep, math.MaxUint16))
}
