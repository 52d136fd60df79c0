package liveness

import "time"

// After a busy peer's refusal, the next handshake waits for a random part of a window. That
// doubles with each refusal, between these limits.
const minBusyWindow, maxBusyWindow = 2 * time.Second, time.Minute

// awaitsTurn reports whether the primary transport's handshake waits for the
// site's turn, which is its random time in the reconnect window, or still has
// its head start. The peer is then known to be reachable, and further probes
// would only add to its load.
func (d *dialer) awaitsTurn() bool {
	a := &d.attempts[d.primary]
	isPlanned := d.goal == connect && (!a.ready.IsZero() || a.running())
	hasTurn := !d.turn.IsZero() && a.notBefore.Equal(d.turn)
	end := d.turn.Add(d.cfg.FallbackDelay + d.path.RTT)
	return isPlanned && hasTurn && d.now.Before(end) && !d.due(end) // The call of due schedules a step at the end.
}

// spread delays all further handshakes to a random turn from the reconnect window. It is called when
// the peer is back from a restart, which all of its sites see at about the same time.
func (d *dialer) spread() {
	d.peerStopped = false
	if d.window == 0 {
		d.allowForTurn(d.now)
		return
	}
	d.turn = d.now.Add(d.below(d.window))
	d.holdUntilTurn()
}

// busy gives the site another turn, because a quick retry or another transport would only add to the
// peer's load. The first such turn is drawn from half of the reconnect window, since many sites are back by then.
//
// The refusal is not authenticated, and may come from another server. If the site had already fallen back
// from that transport, the refusal therefore counts as an ordinary failure and delays no other transport.
func (d *dialer) busy(t Transport) {
	a := &d.attempts[t]
	getsTurn := a.running() && t >= d.primary
	d.failed(t, false)
	if !getsTurn {
		return
	}
	d.busyWindow = min(max(2*d.busyWindow, d.window/2, minBusyWindow), maxBusyWindow)
	a.ready = d.now
	d.turn = later(a.notBefore, d.now.Add(d.below(d.busyWindow)))
	d.holdUntilTurn()
}

// holdUntilTurn keeps all transports from starting a handshake before the turn.
func (d *dialer) holdUntilTurn() {
	d.allowForTurn(d.turn)
	for t := range d.attempts {
		d.attempts[t].notBefore = later(d.attempts[t].notBefore, d.turn)
	}
}

// cancelTurn undoes holdUntilTurn. It is called while the connection works, because no handshake is needed then.
func (d *dialer) cancelTurn() {
	for t := range d.attempts {
		if d.attempts[t].notBefore.Equal(d.turn) {
			d.attempts[t].notBefore = time.Time{}
		}
	}
	d.turn = time.Time{}
	d.busyWindow = 0
}
