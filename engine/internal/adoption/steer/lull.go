package steer

import (
	"net/netip"
	"slices"
	"time"
)

// After a restart or an outage, the devices connect directly at the very moment when the tunnel returns. Moving the
// server into the tunnel resets their connections, and libmosquitto exits if it is reset during its TLS handshake.
// This file therefore waits for a lull, which is a moment at which no direct connection can still be in its handshakes.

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
	// clients has the connections that the kernel listed last time. newestAt is when the newest of them first appeared.
	clients  map[netip.AddrPort]bool
	newestAt time.Duration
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
	clients := map[netip.AddrPort]bool{}
	for _, c := range s.connectionsTo(v.address) {
		if !s.wouldSelect(v, c) || v.knows(c) {
			continue
		}
		clients[c.Client] = true
		if !w.clients[c.Client] {
			w.newestAt = now
		}
	}
	w.clients = clients
	w.listAt = min(w.newestAt+handshakeTime+handshakeTrips*rtt, w.began+maxLullWait)
	if len(clients) == 0 || now >= w.listAt {
		return 0
	}
	return w.listAt
}

// gainsSources reports whether the plan selects a subnet that the host's rules do not.
func (s *server) gainsSources() bool {
	isNew := func(source netip.Prefix) bool { return !slices.Contains(s.applied.Sources, source) }
	return !s.phase.carries() || slices.ContainsFunc(s.plan.Sources, isNew)
}
