package tunnel

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"
)

// A connTable installs and ends a peer's connections, and reports each change
// to the peer's other parts. Callers must hold the peer's mutex, except when
// they call drop.
type connTable struct {
	connSet
	peer *Peer
}

// withWaiting returns the connections in use and those that wait for their first lane.
func (ct *connTable) withWaiting() []connection { return slices.Concat(ct.all(), ct.peer.gate.waiting) }

// install makes c the connection for the class in h, and offers its lane l unless that is
// nil.
func (ct *connTable) install(c connection, h header, l *Lane) error {
	p := ct.peer
	if err := p.gate.check(c, h); err != nil {
		return err
	}

	if !ct.has(c) {
		ct.closeReplaced(c, h.class)
		ct.connected(c, h.class)
	}

	ct.add(c, h)
	p.lanes.offer(h.class, l)
	return nil
}

// After a silence, a connection with unacknowledged data still counts as stuck for recoveryTime and
// recoveryTrips round trips.
const (
	recoveryTime  = 10 * time.Second
	recoveryTrips = 4
)

// isStuck reports whether a connection is silent or has only just recovered. A
// TCP connection can receive segments while its own still wait for a
// retransmission timer that has backed off.
func isStuck(c connection) bool {
	i := c.info()
	path := c.path()
	recovering := time.Since(i.silentAt) < recoveryTime+recoveryTrips*path.RTT
	return i.silent.Load() || (recovering && path.InFlight > 0)
}

// closeReplaced ends the connections that c replaces, and those that are stuck.
func (ct *connTable) closeReplaced(c connection, class Class) {
	p := ct.peer
	replaced := ct.replacedBy(c, class)
	for _, old := range ct.all() {
		if !slices.Contains(replaced, old) && !isStuck(old) {
			continue
		}

		why := ReasonSuperseded
		// Transports are numbered in order of preference.
		if p.t.cfg.transport(c.info().carrier) < p.t.cfg.transport(old.info().carrier) {
			why = ReasonMoved
		}

		p.machine.Closed(time.Now(), ct.index(old), false)
		ct.remove(old)
		ct.disconnect(old, &ResetError{Reason: why})
	}
}

// connected records a new connection for a class.
func (ct *connTable) connected(c connection, class Class) {
	p := ct.peer
	i := c.info()
	remote := c.RemoteAddr()
	i.since = time.Now()
	p.gate.release(c)
	if i.multiplexed() {
		class = 0 // It carries all classes.
		p.lanes.resetBackoff()
	}

	if ct.first() == nil {
		p.t.cfg.Logger.Log(p.ctx, ct.logLevel(), "peer connected", "peer", p.name, "carrier", i.carrier.String(),
			"remote", remote.String(), "dialed", i.dialed, "failed_attempts", p.failureLog.attempts)
	}

	p.supervisor.silent.Store(false)
	p.supervisor.activate()
	p.t.connected.set(p, true)
	p.failureLog.up(i.carrier)

	p.machine.Connected(i.since, int(class), p.t.cfg.transport(i.carrier), i.dialed)
	p.machine.SetReconnectWindow(i.window)
	p.dialer.connected(c)
}

// drop ends a connection.
func (ct *connTable) drop(c connection, why *ResetError) {
	p := ct.peer
	p.event(p.ctx, func(time.Time) { ct.disconnect(c, why) })
}

// disconnectAll ends all connections.
func (ct *connTable) disconnectAll(why ResetError) {
	for _, c := range ct.withWaiting() {
		ct.disconnect(c, new(why))
	}
}

// disconnect ends a connection and its lanes.
func (ct *connTable) disconnect(c connection, why *ResetError) {
	p := ct.peer
	ct.forget(c, why)
	p.lanes.endOn(c, why)

	if i := c.info(); i.dropped == nil { // Otherwise a later reason could overtake the first.
		i.dropped = why
		p.t.spawn(func() { c.close(why) })
	}
}

// forget removes a connection from the peer's tables.
func (ct *connTable) forget(c connection, err error) {
	p := ct.peer
	p.gate.release(c)
	if !ct.has(c) {
		return
	}

	p.machine.Closed(time.Now(), ct.index(c), resetOf(err).Remote)
	p.noteEnd(err)
	ct.remove(c)

	if ct.first() == nil {
		p.supervisor.silent.Store(false)
		p.t.connected.set(p, false)
		p.failureLog.down(err)
		p.machine.Disconnected(time.Now(), causeOf(err))
		if d, ok := errors.AsType[*Deferral](err); ok && resetOf(err).Remote {
			p.supervisor.deferredBy(time.Now(), d)
		}
		if !p.closed {
			p.t.cfg.Logger.Log(p.ctx, ct.logLevel(), "peer disconnected", "peer", p.name, "err", describeEnd(err))
		}
	}

	p.lanes.broadcast()
}

// describeEnd says why a connection has ended. The test connections of join and doctor end with the same reason as a
// gateway that stops, so that reason does not show a shutdown.
func describeEnd(err error) string {
	if reset := resetOf(err); reset.Remote && reset.Reason == ReasonShutdown {
		return "the peer has closed the connection"
	}
	return fmt.Sprint(err)
}

// logLevel keeps the log quiet while the two ends decline each other's lanes. Connections
// then come and go until one end is upgraded, and the cause has already been logged.
func (ct *connTable) logLevel() slog.Level {
	if ct.peer.lanes.declining() {
		return slog.LevelDebug
	}
	return slog.LevelInfo
}
