package steer

import (
	"slices"
	"time"

	"sheaf/engine/internal/host/hostconns"
)

// start prepares a server in the gateway's first step. The caller holds the site's lock.
//
// The previous run has reset its devices, which are about to connect again. If they took the direct path, they would be
// reset a second time. The server therefore enters the tunnel before the tunnel is up, and the races wait for the hub.
// However, entering also resets the devices that are already connected directly. If there are any,
// the server enters only once the tunnel works.
func (s *Site) start(now time.Duration, v *server) {
	if len(v.plan.Sources) == 0 {
		return
	}
	isOrphaned := slices.Contains(s.cfg.Orphaned, v.address)
	isDirect := func(c hostconns.Conn) bool { return s.wouldSelect(v, c) && !(isOrphaned && v.plan.mayHaveSteered(c)) }
	switch {
	case s.terminates(v) && !slices.ContainsFunc(s.connectionsTo(v.address), isDirect):
		v.selector.takeTunnel(now)
		v.isNew = true
	case isOrphaned:
		v.applied = v.plan
		s.steer(v, false)
		s.leaveTunnel(now, v, true)
	}
}

// wouldSelect reports whether a connection is reset when its server enters with its current plan.
func (s *Site) wouldSelect(v *server, c hostconns.Conn) bool {
	return contains(v.plan.Sources, c.Client.Addr()) || s.cfg.IsOwn(c.Client.Addr())
}

// mayHaveSteered reports whether a connection may have used the plan's rules. A connection with NAT is a direct one,
// and so is one from the host's address on another interface.
func (p *Plan) mayHaveSteered(c hostconns.Conn) bool {
	return !c.Translated.IsValid() && contains(p.Sources, c.Client.Addr())
}
