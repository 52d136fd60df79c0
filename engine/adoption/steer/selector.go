package steer

import (
	"math"
	"time"
)

// never is a time that does not come.
const never = time.Duration(math.MaxInt64)

const (
	// A fall-back resets connections that would survive a short outage, so the tunnel must have
	// been down for outageGrace. While a device is trying to connect, connectGrace applies instead.
	// Both are extended by graceTrips round trips, which is the time that starting a new epoch takes.
	outageGrace  = 10 * time.Second
	connectGrace = 2 * time.Second
	graceTrips   = 4

	// pingDelay is how long the hub may be silent after a device's SYN before the site pings it.
	// The keepalives of a metered link would take minutes to show that the hub is gone.
	pingDelay = time.Second
	// pingInterval spaces the pings that must be answered before the devices return.
	pingInterval = 10 * time.Second

	// A server counts as unreachable from the hub if attempts have failed for unprovenLimit. A server that has accepted
	// a connection through the tunnel gets provenLimit, because it is probably just restarting.
	unprovenLimit = 2 * time.Second
	provenLimit   = 30 * time.Second
	// An attempt may take answerTime plus graceTrips round trips to succeed.
	answerTime = 2 * time.Second

	// After a fall-back, the tunnel must stay up for a hold-down time before it is used again.
	// The hold-down starts at minHoldDown, and doubles with each failure that the hub did not announce.
	// It returns to minHoldDown once the tunnel has worked for stableTime.
	minHoldDown, maxHoldDown = 30 * time.Second, time.Hour
	stableTime               = 10 * time.Minute
)

// A cause says why a selector has fallen back to the direct path.
type cause uint8

const (
	causeNone        cause = iota
	causeOutage            // The tunnel went down.
	causeShutdown          // The hub has announced its shutdown.
	causeUnreachable       // The tunnel is up, but the devices do not reach the server through it.
	causeHost              // The host does not steer the packets as it should.
)

// An observation is what a selector knows about the tunnel and its server. The times are those of the latest such
// event, or zero.
type observation struct {
	// down is set while the tunnel carries nothing. shutdown is set if the hub has announced its shutdown.
	down, shutdown bool
	rtt            time.Duration
	// backBy is when a hub that has announced its restart should be connected again.
	backBy time.Duration
	// heard is when the hub has shown that it is alive.
	heard time.Duration
	// tried is when a device sent a SYN, and failed is when an attempt failed. served is when the server accepted a
	// connection or sent data.
	tried, failed, served time.Duration
	// hostFault is set if the host does not steer the packets as it should.
	hostFault bool
}

// A decision is the result of a step.
type decision struct {
	// ping asks the site to ping the hub. An answer updates observation.heard.
	ping bool
	// deadline is when the next step is due, unless an observation changes earlier.
	deadline time.Duration
}

// A selector chooses one path for all connections to a server. It has no goroutine, clock or I/O.
// The zero value uses the direct path, and switches to the tunnel as soon as the tunnel is up.
type selector struct {
	tunnel bool
	// cause is why the selector last left the tunnel. entered is when it last chose the tunnel.
	cause   cause
	entered time.Duration

	// up is the tunnel's state. since is when up last changed or the selector last fell back.
	up    bool
	since time.Duration
	// holdDown applies to the current fall-back, and nextHoldDown to the next.
	holdDown, nextHoldDown time.Duration

	// waiting is the time of the first SYN since the hub was last heard. pinged is the time of the last ping.
	waiting, pinged time.Duration
	// failing is the time of the first failure since the server last answered. retried is the time of the first
	// SYN after the failures had lasted for unprovenLimit or provenLimit.
	failing, retried time.Duration
}

// step takes an observation into account. The time must be positive.
func (s *selector) step(now time.Duration, o observation) decision {
	if s.up && o.down && s.tunnel && now-s.since >= stableTime {
		s.nextHoldDown = minHoldDown
	}
	if s.up == o.down {
		s.up = !o.down
		s.since = now
	}
	if !s.tunnel {
		d := s.awaitStability(now, o)
		if !s.tunnel {
			return d
		}
	}
	d := s.watchHub(now, o)
	why, at := s.nextFailure(now, o)
	if now < at {
		d.deadline = min(d.deadline, at)
		return d
	}
	s.fallBack(now, why, o)
	return s.awaitStability(now, o)
}

// returnTime returns when the hold-down ends, or never while the tunnel is down.
func (s *selector) returnTime() time.Duration {
	if !s.up {
		return never
	}
	return s.since + s.holdDown
}

// awaitStability takes the tunnel once the hub has been heard after the hold-down. An idle tunnel can seem to be up
// for minutes after it has failed.
func (s *selector) awaitStability(now time.Duration, o observation) decision {
	at := s.returnTime()
	switch {
	case now < at:
		return decision{deadline: at}
	case s.holdDown == 0 || o.heard >= at:
		s.takeTunnel(now)
		return decision{deadline: never}
	case s.pinged < at || now >= s.pinged+pingInterval:
		s.pinged = now
		return decision{ping: true, deadline: now + pingInterval}
	}
	return decision{deadline: s.pinged + pingInterval}
}

func (s *selector) takeTunnel(now time.Duration) {
	s.tunnel = true
	s.entered = now
	s.waiting = 0
	s.failing = 0
	s.retried = 0
}

// watchHub pings a hub that stays silent after a device's SYN.
func (s *selector) watchHub(now time.Duration, o observation) decision {
	if o.heard >= s.waiting {
		s.waiting = 0
	}
	if s.waiting == 0 && o.tried > max(o.heard, s.entered) {
		s.waiting = o.tried
	}
	at := s.waiting + pingDelay + 2*o.rtt
	switch {
	case s.waiting == 0 || !s.up || s.pinged >= at:
		return decision{deadline: never}
	case now < at:
		return decision{deadline: at}
	}
	s.pinged = now
	return decision{ping: true, deadline: never}
}

// nextFailure returns when and why the tunnel will be left, unless an observation changes.
func (s *selector) nextFailure(now time.Duration, o observation) (cause, time.Duration) {
	trips := graceTrips * o.rtt
	if !s.up || o.served >= s.failing { // An outage explains the failed attempts.
		s.failing = 0
		s.retried = 0
	}
	// A frame that was already on its way does not answer a device's attempt.
	isConnecting := s.waiting != 0 || o.tried > max(o.served, s.since-outageGrace)
	switch {
	case o.hostFault:
		return causeHost, now
	case o.down && o.shutdown:
		return causeShutdown, now
	case o.down && isConnecting:
		return causeOutage, max(s.since+connectGrace+trips, o.backBy)
	case o.down:
		return causeOutage, max(s.since+outageGrace+trips, o.backBy)
	}
	if s.failing == 0 && o.failed > max(o.served, s.entered, s.since) {
		s.failing = o.failed
	}
	limit := unprovenLimit
	if o.served > s.entered {
		limit = provenLimit
	}
	if s.failing != 0 && s.retried == 0 && o.tried >= s.failing+limit {
		s.retried = o.tried
	}
	if s.retried == 0 {
		return causeNone, never
	}
	return causeUnreachable, s.retried + answerTime + trips
}

func (s *selector) fallBack(now time.Duration, why cause, o observation) {
	if s.up && o.served-s.entered >= stableTime {
		s.nextHoldDown = minHoldDown
	}
	s.tunnel = false
	s.cause = why
	s.since = now
	s.holdDown = max(s.nextHoldDown, minHoldDown)
	if why != causeShutdown {
		s.nextHoldDown = min(2*s.holdDown, maxHoldDown)
	}
}
