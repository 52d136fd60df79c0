package liveness

import "time"

const (
	// minTimeout is the lower limit of the measured timeout. Below it, scheduling delays at
	// either end would look like an outage.
	minTimeout = 375 * time.Millisecond
	// fullPacket is about the largest packet that a transport sends, in bytes.
	fullPacket = 1250

	// A connection that carries only thin datagrams yields no round-trip samples. It is pinged
	// when the last sample is this old and data has arrived this often since, which limits the
	// cost to about two bytes per arrival.
	resampleAfter    = 30 * time.Second
	resampleArrivals = 64
)

// A watch follows one connection through the states Up, Suspect and Silent.
type watch struct {
	*stepContext
	index        int // It is the index in watches.
	transport    Transport
	dialed       bool
	since        time.Time
	natKeepalive *natKeepalive // It is nil unless this end keeps a UDP binding open.

	seen     Conn // It is the last observation.
	state    State
	awaiting time.Time // The observation's value that made the connection suspect.
	pings    schedule
	pinged   time.Time
	prompted time.Time // When an event last caused a ping.
	doubted  time.Time // When a hint last said that the connection may have failed.
	revived  time.Time // When the peer was first heard again after a silence that has stalled the data.
	idlePing bool      // The last ping was sent because the connection was idle.
	closing  bool

	cadence  cadence
	arrivals int // How often data has arrived since the last ping.
}

// timeout returns how long the next acknowledgement may take.
func (a *stepContext) timeout() time.Duration {
	return max(a.path.Timeout()+a.transmitTime(), minTimeout)
}

// transmitTime returns the link time of the packets that the next acknowledgement covers.
func (a *stepContext) transmitTime() time.Duration {
	return a.path.TransmitTime(min(a.path.InFlight, 2*fullPacket))
}

// idleLimit returns how long an initiator hears nothing before it pings. It is also the
// longest keepalive interval.
func (a *stepContext) idleLimit() time.Duration {
	if a.cfg.Metered {
		return min(18*a.cfg.KeepAlive, 8*time.Hour)
	}
	return 8 * a.cfg.KeepAlive
}

func (w *watch) observe(c Conn) {
	w.seen = c
	if w.state == Silent && !c.Awaiting.Equal(w.awaiting) && !w.revived.After(c.Stalled) {
		w.revived = c.Heard
	}
	if w.state != Up && !c.Awaiting.Equal(w.awaiting) {
		w.state = Up
		w.demand = time.Time{}
	}
}

// step follows observe. The connection is isolated if the peer answers only on the other one.
func (w *watch) step(all *Observation, isolated bool) {
	w.path = w.seen.Path
	heard := w.seen.Heard
	if w.cfg.Datagram[w.transport] {
		heard = later(heard, all.Data) // The transport does not see thin datagrams.
	}
	switch {
	case w.closing:
	case w.seen.BlackHole:
		w.close(LeavePath)
	case w.isStuck():
		w.close(Abandon)
	case w.state == Up:
		w.stepUp(heard, all.CanDial || w.cfg.WatchInitiators)
	default:
		w.stepUnanswered(heard, isolated)
	}
}

// isStuck reports whether the peer has been heard for a while after a silence, but has still not
// acknowledged the data from before. That data waits for a TCP retransmission timer that has backed off
// for up to two minutes. The other end cannot see that, because its own segments are acknowledged.
func (w *watch) isStuck() bool {
	stalled := w.seen.Stalled
	return !stalled.IsZero() && w.revived.After(stalled) && w.seen.Heard.Sub(w.revived) >= w.answerTime()
}

// answerTime returns how long a peer that is in doubt has to answer.
func (w *watch) answerTime() time.Duration {
	return max(2*w.timeout(), minProbeInterval+w.timeout())
}

// stepUp pings a connection that is idle or whose acknowledgement is overdue.
// With expectsData, it also pings when periodic data stops.
func (w *watch) stepUp(heard time.Time, expectsData bool) {
	o := &w.seen
	if w.natKeepalive != nil && w.natKeepalive.step(o.Sent) {
		w.pingIdle()
	}
	if !o.Awaiting.IsZero() {
		// A ping is cheap, so a large variance must not delay it for long.
		if w.due(o.Awaiting.Add(min(w.timeout(), w.path.RTT+w.transmitTime()+2*minTimeout) * 3 / 2)) {
			w.state = Suspect
			w.awaiting = o.Awaiting
			w.pings.start(w.now, 0)
			if !w.idlePing || o.Heard.After(w.pinged) {
				w.demand = w.now // The outage has interrupted traffic.
			}
		}
		return
	}
	idle := w.idleLimit()
	if !w.dialed {
		idle += w.cfg.KeepAlive + w.timeout() // The initiator pings first.
	} else if !w.cfg.Datagram[w.transport] {
		idle = w.tcpInterval()
	}
	switch {
	case w.due(later(heard, later(w.pinged, w.since)).Add(idle)):
		w.pingIdle()
	case expectsData && w.due(w.cadence.overdue()):
		w.cadence.checked = w.now
		w.ping()
	case w.arrivals >= resampleArrivals && w.now.Sub(o.Sampled) >= resampleAfter:
		w.ping()
	}
}

func (w *watch) stepUnanswered(heard time.Time, isolated bool) {
	if w.state == Silent && heard.After(w.pinged) {
		w.prompt()
	}
	if w.due(w.pings.next) {
		w.ping()
	}
	if w.state == Silent {
		if w.due(w.pings.began.Add(Retention)) {
			w.close(Abandon)
		}
		return
	}
	// While packets still arrive, the acknowledgement may be queued behind them.
	// The extra wait is limited, because the path may have failed in only one
	// direction.
	wait := w.answerTime()
	wait += min(max(w.pings.age(heard), 0), 2*wait)
	if isolated && w.doubted.After(heard) {
		wait = 0 // The peer has already timed out on this connection.
	}
	if w.due(w.pings.began.Add(wait)) {
		w.state = Silent
		w.do(Action{Op: Suspend, Conn: w.index})
		if w.natKeepalive != nil {
			w.natKeepalive.interrupt()
		}
	}
}

func (w *watch) ping() {
	w.do(Action{Op: Ping, Conn: w.index})
	w.pinged = w.now
	w.arrivals = 0
	w.idlePing = false
	if w.state != Up {
		age := w.pings.age(w.now)
		w.pings.advance(w.stepContext, max(w.searchInterval(age, w.dialed), w.fleetInterval(age)))
	}
}

func (w *watch) pingIdle() {
	w.ping()
	w.idlePing = true
}

// prompt pings at once, unless the last such ping cannot have been answered yet.
func (w *watch) prompt() bool {
	if w.now.Sub(w.prompted) < w.timeout() {
		return false
	}
	w.prompted = w.now
	w.ping()
	return true
}

// pathChanged handles a hint from the peer or the host that the path has
// changed. The ping migrates the connection to the new path, or reveals that
// the peer has restarted.
func (w *watch) pathChanged(fromPeer bool) {
	switch {
	case !w.prompt() || w.natKeepalive == nil:
	case fromPeer:
		w.natKeepalive.bindingLost()
	default:
		w.natKeepalive.restart()
	}
}

func (w *watch) close(op Op) {
	w.closing = true
	w.do(Action{Op: op, Conn: w.index})
}

const (
	// Data that arrives within cadenceBurst counts as one arrival. Traffic is
	// periodic after cadenceGaps gaps in a row that are shorter than cadenceMax.
	// Sparser traffic is left to the keepalive.
	cadenceBurst = 250 * time.Millisecond
	cadenceGaps  = 3
	cadenceMax   = 15 * time.Second
	// cadenceCheckInterval is the least time between two checks, so that they cost about as much as an
	// idle connection.
	cadenceCheckInterval = time.Minute
)

// A cadence detects when periodic data stops. An end that only receives cannot
// detect an outage from missing acknowledgements, and its peer may be unable to
// dial. The gaps between arrivals are estimated like round trips (RFC 6298
// section 2).
type cadence struct {
	last, checked   time.Time
	gaps            int
	mean, deviation time.Duration
}

// observe takes the time of the latest data and reports whether that is a new arrival.
func (r *cadence) observe(data time.Time) bool {
	gap := data.Sub(r.last)
	switch {
	case gap < cadenceBurst:
		return false
	case gap >= cadenceMax:
		*r = cadence{last: data, checked: r.checked}
		return true
	case r.gaps == 0:
		r.mean = gap
		r.deviation = gap / 2
	default:
		r.deviation += ((gap - r.mean).Abs() - r.deviation) / 4
		r.mean += (gap - r.mean) / 8
	}
	r.last = data
	r.gaps = min(r.gaps+1, cadenceGaps)
	return true
}

// overdue returns when missing data calls for a ping, or zero.
func (r *cadence) overdue() time.Time {
	if r.gaps < cadenceGaps || r.checked.After(r.last) {
		return time.Time{}
	}
	return later(r.last.Add(r.mean+max(4*r.deviation, 2*cadenceBurst)), r.checked.Add(cadenceCheckInterval))
}
