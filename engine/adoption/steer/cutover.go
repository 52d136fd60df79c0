package steer

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/host/hostconns"
	"sheaf/internal/base/tcpsegment"
)

// This file moves the connections to a server from one path to the other. Its methods are
// called with the site's lock held.

const (
	// To prompt a client is to send it a segment that makes it answer with an ACK.
	// A client is prompted promptRounds times, because a packet can be lost on the local network.
	// Linux answers a prompt only every 500 ms (tcp_invalid_ratelimit).
	promptRounds = 3
	// roundTime is the time between two rounds, and also how long the rules stay after the resets.
	// It covers a delayed ACK, and ends before a client repeats its SYN.
	roundTime = 600 * time.Millisecond
	// queueTime is how long after a change of rules the gateway may still read packets
	// that the old rules have selected.
	queueTime = time.Second
)

// advance brings a server's phase in line with its plan and its selector, and returns when it must be called again.
func (s *Site) advance(now time.Duration, v *server, rtt time.Duration) (deadline time.Duration) {
	return min(s.followPlan(now, v, rtt), s.followPhase(now, v))
}

// followPlan begins a change of phase, and returns when it must be called again.
func (s *Site) followPlan(now time.Duration, v *server, rtt time.Duration) (deadline time.Duration) {
	wanted := v.selector.tunnel
	if wanted && !v.phase.carries() { // The hold-down for this fault has ended.
		v.hostFault = nil
	}
	if wanted && s.isStopping.Load() { // A connection that is moved now would be reset again in a moment.
		return never
	}

	// The direct connections get their time first, because new connections have a path meanwhile.
	movesDirect := wanted && (v.gainsSources() || s.mayMoveDeferred(now, v))
	if !movesDirect {
		v.lull = lullWait{}
	} else if deadline := s.awaitLull(now, v, rtt); deadline != never {
		s.resume(v)
		return deadline
	}
	if deadline := s.followQuiesce(now, v); deadline != never {
		return deadline
	}

	switch {
	case wanted && (movesDirect || !v.hasAppliedPlan()):
		s.enterTunnel(now, v)
	case !wanted && v.phase.carries():
		s.leaveTunnel(now, v, false)
	}
	v.lull = lullWait{}
	s.resume(v)
	if now < v.exempt.movableAt && !s.stopped {
		return v.exempt.movableAt
	}
	return never
}

// hasAppliedPlan reports whether the host's rules follow the server's plan.
func (s *server) hasAppliedPlan() bool {
	return s.plan.TLS == s.applied.TLS && slices.Equal(s.plan.Sources, s.applied.Sources)
}

// gainsSources reports whether the plan selects a subnet that the host's rules do not.
func (s *server) gainsSources() bool {
	isNew := func(source netip.Prefix) bool { return !slices.Contains(s.applied.Sources, source) }
	return !s.phase.carries() || slices.ContainsFunc(s.plan.Sources, isNew)
}

// scope returns a test for the direct connections that the server's next entry concerns. A deferred connection, or a
// network of containers that comes or goes, must not disturb the other connections on the direct path.
func (s *server) scope() func(hostconns.Conn) bool {
	hasChanged := s.plan.TLS != s.applied.TLS || !slices.Equal(s.plan.subnets(), s.applied.subnets())
	isWhole := hasChanged || s.phase != phaseTunnel
	deferred := s.exempt.deferred
	return func(c hostconns.Conn) bool {
		return isWhole || contains(s.plan.Containers, c.Client.Addr()) || slices.Contains(deferred, c.Client)
	}
}

// followPhase carries out a change of phase, and returns when it must be called again.
func (s *Site) followPhase(now time.Duration, v *server) (deadline time.Duration) {
	if v.phase != phaseEntering && v.phase != phaseLeaving {
		return never
	}
	switch {
	case now < v.due:
	case v.rounds > 0:
		s.prompt(v)
		v.rounds--
		v.due = now + roundTime
	case v.phase == phaseEntering:
		s.steer(v, false)
		s.spareBystanders(v, nil)
		v.stale = nil
		v.due = now
		v.enter(phaseTunnel, nil)
		return never
	default:
		v.stale = nil
		v.applied = Plan{}
		v.exempt = exemptions{} // They end with the other rules.
		s.steer(v, false)
		s.untrackAttempts(v)
		v.enter(phaseDirect, nil)
		s.cfg.Hub.Forget(v.address)
		return never
	}
	return v.due
}

// enterTunnel installs the rules of the current plan, and begins to reset the connections that do not fit it.
func (s *Site) enterTunnel(now time.Duration, v *server) {
	switch {
	case !v.phase.carries():
		v.changed = now
		s.cfg.Log.Info("adopted server now prefers the tunnel", "server", v.address)
	case v.plan.TLS != v.applied.TLS:
		s.reset(v, Plan{})
	default:
		s.reset(v, v.plan)
	}

	// The site reads and exempts the direct connections before the rules, because the kernel forgets a masqueraded
	// connection as soon as one of its packets is steered.
	isInScope := v.scope()
	if v.gainsSources() { // Otherwise the rules have already kept new connections from the direct path.
		s.beginGrace(v, &v.lull)
	}
	earlier := v.applied
	v.applied = v.plan
	v.enter(phaseEntering, v.plan.subnets())
	direct := s.directConnections(v).only(isInScope)
	v.watchAttempts(direct.attempts)
	s.noteOld(now, v, direct.open, earlier)
	var released []netip.AddrPort
	if v.lull.settled != nil { // Without a lull, the site knows of no deferred connection that has settled.
		released = s.deferUnsettled(now, v, direct, &v.lull)
	}

	s.steer(v, false)
	s.untrackAttempts(v)
	s.findStale(now, v, isInScope)
	s.promptReleased(v, released)
	v.limitGrace(s.now())
}

// leaveTunnel resets a server's connections in the tunnel. If the flow table may lack some connections,
// it also prompts the clients of those that the kernel knows.
func (s *Site) leaveTunnel(now time.Duration, v *server, unknown bool) {
	v.changed = now
	v.enter(phaseLeaving, v.applied.subnets())
	incomplete := s.reset(v, Plan{})
	v.stale = nil
	v.rounds = 0
	if unknown || incomplete {
		s.findStale(now, v, v.applied.mayHaveSteered)
	}
	if v.rounds == 0 {
		v.due = now + roundTime
	}
}

// reset resets the known connections at both their hosts, except those that a plan keeps. It reports whether the
// tunnel has carried connections that are not known.
func (s *Site) reset(v *server, keep Plan) (incomplete bool) {
	v.attempts, _ = v.connections(func(client netip.Addr, f flow) bool {
		return !f.established && !contains(keep.Sources, client)
	})
	if v.races != nil {
		defer v.races.Reset(func(client netip.Addr) bool { return contains(keep.Sources, client) })
	}
	return s.resetMatching(v, func(client netip.Addr, _ flow) bool { return !contains(keep.Sources, client) })
}

// resetMatching is like reset for the connections that match.
func (s *Site) resetMatching(v *server, matches func(client netip.Addr, f flow) bool) (incomplete bool) {
	flows, incomplete := v.connections(matches)
	for _, c := range flows {
		s.cfg.Reset(c)
	}
	return incomplete
}

// untrackAttempts deletes the conntrack entries of the clients that are still connecting,
// so that their repeated SYNs can take the direct path. The host has tracked those connections without NAT,
// so the SYNs would leave with a private source address. A reset does not delete the entry if the host drops the reset.
func (s *Site) untrackAttempts(v *server) {
	for _, c := range v.attempts {
		if s.cfg.Conns != nil && !contains(v.applied.Sources, c.Local.Addr()) {
			// The host may not track the connection.
			_ = s.cfg.Conns.Untrack(hostconns.Conn{Client: c.Local, Server: c.Remote})
		}
	}
	v.attempts = nil
}

// findStale schedules prompts for the kernel's connections that match, and that the rules would now select.
// It also deflects the attempts that have begun just before the rules.
func (s *Site) findStale(now time.Duration, v *server, matches func(hostconns.Conn) bool) {
	v.stale = nil
	v.rounds = 0
	v.due = now
	hasOwn := false
	listed := s.connectionsTo(v.address)
	direct := s.onlyDirect(v, listed)
	v.watchAttempts(direct.attempts)
	s.deflect(direct.attempts)
	for _, c := range listed.open {
		client := c.Client.Addr()
		selected := contains(v.applied.Sources, client)
		if !matches(c) || v.knows(c) || (!selected && !s.cfg.IsOwn(client)) || s.deferListed(v, c) {
			continue
		}
		hasOwn = hasOwn || !selected
		// A rule may have masqueraded the host's own connection without changing its address or port.
		mayHaveNAT := c.Translated.IsValid() || s.cfg.IsOwn(client)
		if mayHaveNAT && s.cfg.Conns.Untranslate(c) == nil {
			c.Translated = netip.AddrPort{}
		}
		v.stale = append(v.stale, c)
		v.rounds = promptRounds
	}
	if hasOwn { // The answers to the prompts come from the host's other addresses, which the rules normally ignore.
		others := direct.only(func(c hostconns.Conn) bool { return !matches(c) && s.keepsOwnAddress(v, c) })
		s.spareBystanders(v, slices.Concat(others.attempts, others.open))
		s.steer(v, true)
	}
}

// prompt makes the clients of the stale connections send an ACK, which reveals the sequence number for
// a reset (RFC 5961 section 4.2). Connection tracking passes a SYN-ACK if it still has the connection.
// Otherwise it may pass only a SYN, so later rounds also send a SYN.
func (s *Site) prompt(v *server) {
	isFirst := v.rounds == promptRounds
	for _, c := range v.stale {
		if v.knows(c) { // The client has connected again from the same port.
			continue
		}
		if c.Translated.IsValid() {
			s.cfg.ToClient(tcpsegment.AppendSYN(nil, c.Server, c.Translated, true))
		}
		s.cfg.ToClient(tcpsegment.AppendSYN(nil, c.Server, c.Client, true))
		if !isFirst && c.Translated.IsValid() {
			s.cfg.ToClient(tcpsegment.AppendSYN(nil, c.Server, c.Client, false))
		}
	}
}

// steer gives the host the rules of the applied plan. After a failure, the selector falls back.
func (s *Site) steer(v *server, allOwn bool) {
	err := s.setRules(v.address, v.applied.Sources, allOwn)
	switch {
	case err == nil:
	case v.phase.carries():
		v.hostFault = err
		s.Wake()
	default:
		s.cfg.Log.Error("cannot change the policy rules for an adopted server", "server", v.address, "err", err)
	}
}
