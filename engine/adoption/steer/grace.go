package steer

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/host/hostconns"
)

// A site cannot list the kernel's connections and change its rules at the same instant. This file finds the direct
// connections that are answered in between, so that they are deferred too (deferrals.go). Such a connection shows in
// the listing that follows the rules, or by a segment that reaches the gateway. The gateway drops that segment, and the
// client repeats it on the direct path.

// graceTime is how long the site watches the attempts that it has listed, and how long a deferred client has to show
// up on the direct path again. It covers a retransmission over a satellite.
const graceTime = 4 * time.Second

// A grace tells the new direct connections from the old ones that the gateway does not know. The zero value finds none.
type grace struct {
	// began is when the rules were in place, or never until then.
	began time.Duration
	// settled has the clients that may be reset. It is nil without a grace, and is never modified.
	settled map[netip.AddrPort]bool
	// attempts has the clients that were waiting for an answer when the rules changed.
	attempts map[netip.AddrPort]bool
	// isHeld has an entry for each sender whose segments have been dropped. The entry is true while further segments
	// are dropped too, and false once the site has failed to defer the sender.
	isHeld map[netip.AddrPort]bool
	// noticed has the senders that the site's next step must defer, and dropped counts their segments.
	noticed []netip.AddrPort
	dropped int
}

// beginGrace starts to watch for the connections that have not settled. It must precede the rules. The caller holds the
// site's lock.
func (s *Site) beginGrace(v *server, w *lullWait) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s.cfg.Exemptions != nil {
		v.grace = grace{began: never, settled: w.settled, attempts: map[netip.AddrPort]bool{}}
		v.grace.isHeld = map[netip.AddrPort]bool{}
		maps.Copy(v.grace.attempts, w.attempts)
	}
}

// watchAttempts adds attempts to a grace whose time has not started.
func (s *server) watchAttempts(attempts []hostconns.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.grace.began == never {
		maps.Copy(s.grace.attempts, clientsOf(attempts))
	}
}

// limitGrace starts the time of a grace, once the rules are in place and the kernel's connections have been listed.
func (s *server) limitGrace(now time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.grace.began = min(s.grace.began, now)
}

// isUnsettled reports whether the grace covers a connection that has not begun in the tunnel. No rule can exempt
// a guest. The caller holds mu.
func (s *server) isUnsettled(now time.Duration, client netip.AddrPort) bool {
	g := &s.grace
	isWatching := g.settled != nil && now-g.began < graceTime && s.phase.carries()
	return isWatching && !g.settled[client] && !s.guests.Has(client.Addr())
}

// isForgotten reports whether a segment is from an old connection that the kernel had forgotten. A new connection
// that no listing has shown was answered within moments, so its client sends just as quickly, unless it repeats a part
// of its TLS handshake. NAT hides which container has sent a segment. The caller holds mu.
func (s *server) isForgotten(now time.Duration, sender netip.AddrPort, payload []byte) bool {
	const changeCipherSpec, handshake = 20, 22 // These are record types (RFC 8446 section 5.1).
	isHandshake := len(payload) > 0 && (payload[0] == changeCipherSpec || payload[0] == handshake)

	g := &s.grace
	mayBeNew := g.attempts[sender] || g.isHeld[sender] || s.isOwn(sender.Addr())
	return now-g.began >= queueTime && !mayBeNew && !isHandshake
}

// holdUnsettled reports whether a segment must be dropped, because its connection is about to be deferred.
// The connection must not be in the flow table. The caller holds mu.
func (s *server) holdUnsettled(now time.Duration, sender netip.AddrPort, segment header.TCP) bool {
	const state = header.TCPFlagAck | header.TCPFlagSyn | header.TCPFlagFin | header.TCPFlagRst
	if segment.Flags()&state != header.TCPFlagAck || !s.isUnsettled(now, sender) {
		return false
	}
	// If either table may lack connections, an unknown one need not be new.
	if s.old.hasUnlisted || s.flows.incomplete || s.isForgotten(now, sender, segment.Payload()) {
		return false
	}

	g := &s.grace
	if _, isNoted := g.isHeld[sender]; !isNoted && len(g.isHeld) < maxExemptions {
		g.isHeld[sender] = true
	}
	if !g.isHeld[sender] {
		return false
	}
	g.dropped++
	if !slices.Contains(g.noticed, sender) {
		g.noticed = append(g.noticed, sender)
	}
	return true
}

// deferListed defers a connection from the listing that follows the rules, unless it has settled. It reports whether
// the connection stays direct. The caller holds the site's lock.
func (s *Site) deferListed(v *server, c hostconns.Conn) bool {
	v.mu.Lock()
	isNew := v.grace.began == never && v.isUnsettled(s.now(), c.Client)
	v.mu.Unlock()
	return v.exempt.isDeferred(c.Client) || (isNew && s.deferClient(v, c.Client))
}

// deferNoticed defers the connections whose segments have been dropped. If one cannot stay direct, its next segment is
// answered with a reset. The caller holds the site's lock.
func (s *Site) deferNoticed(v *server) {
	v.mu.Lock()
	g := v.grace
	v.grace.noticed = nil
	v.grace.dropped = 0
	v.mu.Unlock()

	if g.dropped > 0 {
		s.cfg.Log.Info("dropped segments of new direct connections, which their clients repeat on the direct path",
			"server", v.address, "segments", g.dropped, "connections", len(g.noticed))
	}
	for _, sender := range g.noticed {
		// A container's segment has the gateway's address.
		client := cmp.Or(s.cfg.Conns.Origin(sender, v.address), sender)
		if g.settled[client] || !s.restore(v, client) {
			v.mu.Lock()
			v.grace.isHeld[sender] = false
			v.mu.Unlock()
		}
	}
}

// restore returns a connection to the direct path after a segment of it has been steered, and reports whether that has
// worked. The caller holds the site's lock.
func (s *Site) restore(v *server, client netip.AddrPort) bool {
	if !s.deferClient(v, client) {
		return false
	}
	// The host has tracked the steered segment without the direct path's NAT. Once it has forgotten that,
	// it translates the next segment like a first one, and normally chooses the same port as before.
	err := s.cfg.Conns.Untrack(hostconns.Conn{Client: client, Server: v.address})
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, hostconns.ErrNotTracking) {
		// Its packets would leave the site with a private address.
		s.undefer(v, func(other netip.AddrPort) bool { return other == client })
		return false
	}
	return true
}
