package steer

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/internal/host/hostconns"
)

// After a restart or an outage, the devices connect directly at the very moment when the tunnel returns. Moving the
// server into the tunnel resets their connections, and libmosquitto exits if it is reset during its TLS handshake.
// This file therefore waits for a lull, which is a moment at which no direct connection can still be in its handshakes.
// A client that still awaits its SYN-ACK counts too, unless the site can deflect its attempt.

const (
	// A connection has finished its handshakes after handshakeTime and handshakeTrips round trips.
	handshakeTime  = 1500 * time.Millisecond
	handshakeTrips = 6
	// maxLullWait bounds the wait at a site whose devices connect all the time.
	maxLullWait = 15 * time.Second
)

// A lullWait follows the direct connections that a change of rules would reset. The zero value is not waiting.
type lullWait struct {
	began time.Duration
	// open and attempts have the clients that the kernel listed last time. newestAt is when the newest connection or
	// awaited attempt first appeared.
	open, attempts map[netip.AddrPort]bool
	newestAt       time.Duration
	// hasAwaitedAnswers is set if the site has waited for attempts, and no connection has been opened since then.
	hasAwaitedAnswers bool
	// listAt is when the kernel's connections are listed again.
	listAt time.Duration
}

// awaitLull returns when it must be called again, or zero if a server's rules may be extended now. The caller holds
// the site's lock.
func (s *Site) awaitLull(now time.Duration, v *server, rtt time.Duration) (deadline time.Duration) {
	w := &v.lull
	if now < w.listAt {
		return w.listAt
	}
	if w.began == 0 {
		w.began = now
	}

	l := s.directConnections(v)
	if hasNewClient(l.open, w.open) {
		w.newestAt = now
		w.hasAwaitedAnswers = false
	}
	isLull := len(l.open) == 0 || now >= w.end(rtt)

	// An attempt may be answered at any moment. However, the direct path may not work at all, so the site does not wait
	// for attempts twice in a row.
	if isLull && !w.hasAwaitedAnswers && hasNewClient(s.deflect(l.attempts), w.attempts) {
		w.newestAt = now
		w.hasAwaitedAnswers = true
		isLull = now >= w.end(rtt)
	}
	w.open = clientsOf(l.open)
	if isLull {
		return 0
	}

	w.attempts = clientsOf(l.attempts)
	w.listAt = w.end(rtt)
	return w.listAt
}

// end returns when the wait ends, unless another connection appears.
func (w *lullWait) end(rtt time.Duration) time.Duration {
	return min(w.newestAt+handshakeTime+handshakeTrips*rtt, w.began+maxLullWait)
}

func hasNewClient(conns []hostconns.Conn, known map[netip.AddrPort]bool) bool {
	return slices.ContainsFunc(conns, func(c hostconns.Conn) bool { return !known[c.Client] })
}

func clientsOf(conns []hostconns.Conn) map[netip.AddrPort]bool {
	clients := make(map[netip.AddrPort]bool, len(conns))
	for _, c := range conns {
		clients[c.Client] = true
	}
	return clients
}

// gainsSources reports whether the plan selects a subnet that the host's rules do not.
func (s *server) gainsSources() bool {
	isNew := func(source netip.Prefix) bool { return !slices.Contains(s.applied.Sources, source) }
	return !s.phase.carries() || slices.ContainsFunc(s.plan.Sources, isNew)
}
