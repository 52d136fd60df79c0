package settings

import "time"

// A phase says what has become of the newest settings. The values are those of a report on the wire.
type phase uint8

const (
	phaseCurrent phase = iota
	phaseTrying
	phaseFellBack
	phaseRefused
	phaseHeld // The site keeps another hub's settings. Only reports have this phase.
)

const (
	// A trial lasts minTrial plus trialTrips round trips. That is several times what a look-up,
	// a change of transport and a handshake take.
	minTrial   = 30 * time.Second
	trialTrips = 24
	// A trial may last maxExtension times as long while a hub is in the middle of a handshake.
	maxExtension = 4
	// slowestRTT is assumed until a round trip has been measured.
	slowestRTT = 10 * time.Second
	// A trial may have failed because of an outage, so it is repeated. While the previous settings work,
	// each repeat can interrupt traffic, and the pauses grow fourfold between these limits.
	minRetry, maxRetry = 5 * time.Minute, 24 * time.Hour
	// While they do not work either, the pauses double up to this limit.
	maxAlternation = time.Hour
)

// A machine decides which settings a site uses. It has no goroutine, clock or I/O.
//
//	           offer              a hub is reached
//	current ----------> trying ---------------------> current
//	                     |  ^
//	 no proof, timeout,  |  | pause
//	          or refuse  v  |
//	            fell back, refused
type machine struct {
	// good holds the last settings with which a hub was reached. next holds newer ones, and is nil in
	// phaseCurrent.
	good, next *Document
	phase      phase
	why        string
	// proving is set at the start of a trial, while its hubs are tested beside the connection in use.
	proving bool
	// source is the endpoint of the last hub that was seen to have the newest settings.
	source string

	since    time.Time // since is when the phase began.
	lastUp   time.Time // lastUp is when a hub was last seen to be up.
	up       bool
	rtt      time.Duration
	retries  int // retries counts the repeated trials that interrupted a working connection.
	searches int // searches counts the others since a hub was last up.
}

// An observation is the state of the connections to the hubs, under the settings in use.
type observation struct {
	up       bool          // up is set if a hub has accepted the site.
	answered bool          // answered is set if a hub is in the middle of a handshake.
	rtt      time.Duration // rtt is zero if it is unknown.
	failure  string        // failure says why no hub is up.
}

// inUse returns the settings that the gateway must have.
func (m *machine) inUse() *Document {
	if m.phase == phaseTrying && !m.proving {
		return m.next
	}
	return m.good
}

// newest returns the settings that the phase is about.
func (m *machine) newest() *Document {
	if m.next != nil {
		return m.next
	}
	return m.good
}

// seen records which settings the hub at an endpoint has. If they are the site's, that hub may change them.
func (m *machine) seen(endpoint string, id ID) {
	if id == m.newest().ID() && id != (ID{}) {
		m.source = endpoint
	}
}

// offer takes the settings of the hub at an endpoint, and reports false if the site keeps its own. Only
// their source or a higher serial can replace settings, so two hubs cannot undo each other's.
func (m *machine) offer(now time.Time, endpoint string, d *Document) bool {
	switch {
	case d.ID() == m.newest().ID():
	case m.belongsToAnother(endpoint) && d.header().Serial <= m.newest().header().Serial:
		return false
	case d.ID() == m.good.ID():
		m.next = nil
		m.enter(now, phaseCurrent, "")
	default:
		m.next = d
		m.retries = 0
		m.searches = 0
		m.enter(now, phaseTrying, "")
	}
	m.source = endpoint
	return true
}

// belongsToAnother reports whether the newest settings are those of a hub at another endpoint. Withdrawn
// settings belong to no hub.
func (m *machine) belongsToAnother(endpoint string) bool {
	return m.source != "" && m.source != endpoint && m.newest().ID() != withdrawal.ID()
}

// refuse ends a trial whose settings cannot be applied or stored.
func (m *machine) refuse(now time.Time, why error) { m.enter(now, phaseRefused, why.Error()) }

func (m *machine) enter(now time.Time, p phase, why string) {
	m.phase = p
	m.since = now
	m.why = why
	m.proving = false
}

// step advances the machine. The gateway must have had the settings in use when it was observed.
func (m *machine) step(now time.Time, o observation) {
	if m.up || o.up {
		m.lastUp = now
		m.searches = 0
	}
	m.up = o.up
	if o.up && o.rtt > 0 {
		m.rtt = o.rtt
	}
	switch age := now.Sub(m.since); {
	case m.phase == phaseCurrent, m.proving:
	case m.phase == phaseTrying && o.up:
		m.good = m.next
		m.next = nil
		m.enter(now, phaseCurrent, "")
	case m.phase == phaseTrying:
		if age >= maxExtension*m.trialTime() || (age >= m.trialTime() && !o.answered) {
			m.enter(now, phaseFellBack, o.failure)
		}
	case !now.Before(m.retryAt()):
		if o.up {
			m.retries++
		} else {
			m.searches++
		}
		m.enter(now, phaseTrying, "")
	}
}

func (m *machine) trialTime() time.Duration {
	if m.rtt == 0 {
		return minTrial + trialTrips*slowestRTT
	}
	return minTrial + trialTrips*m.rtt
}

// retryAt returns when settings that have failed are tried again.
func (m *machine) retryAt() time.Time {
	const maxShift = 12 // It reaches both limits, and cannot overflow.
	if m.up {
		return m.since.Add(min(minRetry<<min(2*m.retries, maxShift), maxRetry))
	}
	down := m.since
	if m.lastUp.After(down) {
		down = m.lastUp
	}
	return down.Add(min(maxExtension*m.trialTime()<<min(m.searches, maxShift), maxAlternation))
}
