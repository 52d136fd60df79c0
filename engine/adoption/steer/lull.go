package steer

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/host/hostconns"
)

// After a stop or an outage, the devices connect directly at the very moment when the tunnel returns. Moving the
// server into the tunnel resets their connections, and libmosquitto exits if it is reset during its TLS handshake.
// This file therefore waits for a lull, which is a moment at which no direct connection can still be in its handshakes.
// A client that still awaits its SYN-ACK counts too, unless the site can deflect its attempt.
// If no lull comes, the server enters anyway, and the youngest connections are deferred (deferrals.go).

const (
	// A connection has finished its handshakes after handshakeTime and handshakeTrips round trips.
	handshakeTime  = 1500 * time.Millisecond
	handshakeTrips = 6
	// maxLullWait bounds the wait at a site whose devices connect all the time.
	maxLullWait = 15 * time.Second
)

// SettleTime returns how long a connection must have been open before it may be reset.
func SettleTime(rtt time.Duration) time.Duration {
	return min(handshakeTime+handshakeTrips*rtt, maxLullWait)
}

// A lullWait follows the direct connections that a change of rules would reset. The zero value is not waiting.
type lullWait struct {
	began time.Duration
	// openSince has the time at which the kernel first listed each open connection.
	openSince map[netip.AddrPort]time.Duration
	// attempts has the clients that were connecting at the last listing.
	attempts map[netip.AddrPort]bool
	// newestAt is when the newest connection or awaited attempt first appeared.
	newestAt time.Duration
	// hasAwaitedAnswers is set if the site has waited for attempts, and no connection has been opened since then.
	hasAwaitedAnswers bool
	// listAt is when the kernel's connections are listed again.
	listAt time.Duration
	// settled is nil until the wait has ended. It then has the clients that may be reset. If the wait has reached its
	// limit, that leaves out the youngest ones.
	settled map[netip.AddrPort]bool
}

// awaitLull returns when it must be called again, or never if a server may enter now. The caller holds the site's lock.
func (s *Site) awaitLull(now time.Duration, v *server, rtt time.Duration) (deadline time.Duration) {
	w := &v.lull
	switch {
	case w.settled != nil:
		return never
	case now < w.listAt:
		return w.listAt
	case w.began == 0:
		w.began = now
	}

	l := s.directConnections(v).only(v.scope())
	w.noteOpen(now, l.open)
	isLull := len(l.open) == 0 || now >= w.end(rtt)

	// An attempt may be answered at any moment. However, the direct path may not work at all, so the site does not wait
	// for attempts twice in a row.
	if isLull && !w.hasAwaitedAnswers && hasNewClient(s.deflect(l.attempts), w.attempts) {
		w.newestAt = now
		w.hasAwaitedAnswers = true
		isLull = now >= w.end(rtt)
	}
	w.attempts = clientsOf(l.attempts)
	if !isLull {
		w.listAt = w.end(rtt)
		return w.listAt
	}

	w.settled = map[netip.AddrPort]bool{}
	for client, since := range w.openSince {
		w.settled[client] = now >= since+SettleTime(rtt)
	}
	return never
}

// noteOpen records the connections that are open now, and forgets the others.
func (w *lullWait) noteOpen(now time.Duration, open []hostconns.Conn) {
	before := w.openSince
	w.openSince = make(map[netip.AddrPort]time.Duration, len(open))
	for _, c := range open {
		since, isKnown := before[c.Client]
		if !isKnown {
			since = now
			w.newestAt = now
			w.hasAwaitedAnswers = false
		}
		w.openSince[c.Client] = since
	}
}

// end returns when the wait ends, unless another connection appears.
func (w *lullWait) end(rtt time.Duration) time.Duration {
	return min(w.newestAt+SettleTime(rtt), w.began+maxLullWait)
}

// compareAges orders clients from the youngest to the oldest. A client that has not been listed is the youngest.
func (w *lullWait) compareAges(a, b netip.AddrPort) int {
	return cmp.Compare(cmp.Or(w.openSince[b], never), cmp.Or(w.openSince[a], never))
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
