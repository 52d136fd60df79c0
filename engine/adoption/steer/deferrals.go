package steer

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/host/hostconns"
)

// A direct connection is moved into the tunnel only once it has settled, which means that the site has seen it open for
// long enough to finish its handshakes (lull.go). Any other connection that the rules would take is deferred:
//
//  1. A policy rule of its own exempts it from steering. The site adds that rule before the others if it knows the
//     connection by then, and otherwise as soon as it notices it (grace.go).
//  2. Once the tunnel works and the connection has settled, the server enters again for that connection alone.
//
// The methods in this file are called with the site's lock held.

// maxExemptions bounds the connections to one server that have a rule of their own. Further ones are reset.
const maxExemptions = 64

// exemptions lists the connections to a steered server that take the host's own routes.
type exemptions struct {
	// deferred has the clients that are moved later, and not before movableAt.
	deferred  []netip.AddrPort
	movableAt time.Duration
	// bystanders has this host's other direct connections, such as the gateway's own. They are exempt only while the
	// rules take all of the host's packets to move one of its programs.
	bystanders []netip.AddrPort
	// hasNewSockets is set while the new connections of this host's programs are exempt (quiesce.go).
	hasNewSockets bool
}

func (e *exemptions) isDeferred(client netip.AddrPort) bool {
	return slices.Contains(e.deferred, client)
}

func (e *exemptions) room() int { return maxExemptions - len(e.deferred) - len(e.bystanders) }

// clients returns the argument of [Exemptions.Spare].
func (e *exemptions) clients() []netip.AddrPort {
	all := slices.Concat(e.deferred, e.bystanders)
	if e.hasNewSockets {
		all = append(all, netip.AddrPortFrom(netip.IPv4Unspecified(), 0))
	}
	return all
}

// setExemptions gives the host a server's next exemptions, and reports whether that has worked. After a failure, the
// previous ones stay.
func (s *Site) setExemptions(v *server, next exemptions) bool {
	if s.cfg.Exemptions == nil {
		return false
	}
	if !slices.Equal(next.clients(), v.exempt.clients()) {
		if err := s.cfg.Exemptions.Spare(v.address, next.clients()); err != nil {
			s.cfg.Log.Warn("cannot change the policy rules for single direct connections",
				"server", v.address, "err", err)
			// The host would otherwise try the failed rule again with every other change.
			_ = s.cfg.Exemptions.Spare(v.address, v.exempt.clients())
			return false
		}
	}
	v.exempt = next
	return true
}

// deferClient lets a connection stay direct for now, and reports whether that has worked.
func (s *Site) deferClient(v *server, client netip.AddrPort) bool {
	next := v.exempt
	next.movableAt = s.now() + graceTime
	if !next.isDeferred(client) {
		next.deferred = append(slices.Clip(next.deferred), client)
	}
	return next.room() >= 0 && s.setExemptions(v, next)
}

// undefer lets the rules take the deferred clients that match, and returns those clients.
func (s *Site) undefer(v *server, matches func(netip.AddrPort) bool) (released []netip.AddrPort) {
	next := v.exempt
	next.deferred = nil
	for _, client := range v.exempt.deferred {
		if matches(client) {
			released = append(released, client)
		} else {
			next.deferred = append(next.deferred, client)
		}
	}
	if !s.setExemptions(v, next) {
		v.exempt = next // A host that refuses even this has refused the steering too, so the server leaves.
	}
	return released
}

// mayMoveDeferred reports whether a server should enter again for its deferred connections.
func (s *Site) mayMoveDeferred(now time.Duration, v *server) bool {
	return len(v.exempt.deferred) > 0 && now >= v.exempt.movableAt && v.phase == phaseTunnel && !s.down
}

// deferUnsettled updates the deferred clients before the rules change, given the direct connections that the change
// concerns. It returns the clients that are no longer deferred.
func (s *Site) deferUnsettled(now time.Duration, v *server, l listing, w *lullWait) (released []netip.AddrPort) {
	// An unanswered device is not deferred, because its direct path may be dead. Its repeated SYN takes the tunnel.
	isBound := func(c hostconns.Conn) bool { return c.Handshake == hostconns.Answered || s.keepsOwnAddress(v, c) }
	var unsettled []netip.AddrPort
	for _, c := range l.attempts {
		if isBound(c) {
			unsettled = append(unsettled, c.Client)
		}
	}
	for _, c := range l.open {
		if !w.settled[c.Client] && !v.guests.Has(c.Client.Addr()) {
			unsettled = append(unsettled, c.Client)
		}
	}

	if now >= v.exempt.movableAt {
		released = s.undefer(v, func(client netip.AddrPort) bool { return !slices.Contains(unsettled, client) })
	}
	// The youngest connections come first, in case the rules do not suffice for all.
	slices.SortStableFunc(unsettled, w.compareAges)
	for _, client := range unsettled {
		s.deferClient(v, client)
	}
	return released
}

// keepsOwnAddress reports whether a client is a program on this host whose address the rules normally ignore.
func (s *Site) keepsOwnAddress(v *server, c hostconns.Conn) bool {
	return s.cfg.IsOwn(c.Client.Addr()) && !contains(v.plan.Sources, c.Client.Addr())
}

// spareBystanders exempts some of this host's direct connections until the server has entered.
func (s *Site) spareBystanders(v *server, conns []hostconns.Conn) {
	next := v.exempt
	next.bystanders = nil
	for _, c := range conns {
		if !next.isDeferred(c.Client) && next.room() > 0 {
			next.bystanders = append(next.bystanders, c.Client)
		}
	}
	s.setExemptions(v, next)
}

// promptReleased schedules prompts for the formerly deferred clients that the kernel no longer lists. A client whose
// ACK was dropped may be waiting for the server, whose packets cannot reach it without an entry in connection tracking.
func (s *Site) promptReleased(v *server, released []netip.AddrPort) {
	found := clientsOf(v.stale)
	for _, client := range released {
		c := hostconns.Conn{Client: client, Server: v.address, Target: v.address}
		isSteered := contains(v.applied.Sources, client.Addr()) && !v.exempt.isDeferred(client)
		if !isSteered || found[client] || v.knows(c) {
			continue
		}
		_ = s.cfg.Conns.Untranslate(c) // Without an entry, the firewall may drop the prompt.
		v.stale = append(v.stale, c)
		v.rounds = promptRounds
	}
}
