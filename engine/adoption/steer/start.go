package steer

import (
	"slices"
	"time"

	"sheaf/engine/host/hostconns"
)

// maxAttemptAge is the age up to which a gateway that starts expects an attempt to be answered. It covers a round trip
// over a satellite, and the kernel's rounding to seconds.
const maxAttemptAge = 4 * time.Second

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
	if isOrphaned {
		v.orphaned = v.plan
	}
	if s.terminates(v) || s.isBlocked(v) {
		if l := s.directConnections(v); !s.hasDirectClients(v, l) {
			v.selector.takeTunnel(now)
			// The server needs no lull, because only lost connections are open.
			v.lull = lullWait{settled: clientsOf(l.open), attempts: clientsOf(l.attempts)}
			return
		}
	}
	if isOrphaned {
		v.applied = v.plan
		s.noteOld(now, v, s.directConnections(v).open, Plan{})
		s.steer(v, false)
		s.leaveTunnel(now, v, true)
	}
}

// hasDirectClients reports whether a client is connected directly, or is about to be. It first deflects the attempts
// that can take the tunnel instead. The attempts of this host's programs do not count, because they are deferred.
func (s *Site) hasDirectClients(v *server, l listing) bool {
	isDirect := func(c hostconns.Conn) bool { return !v.orphaned.mayHaveSteered(c) }
	isPromising := func(c hostconns.Conn) bool {
		return isDirect(c) && c.Idle < maxAttemptAge && !s.keepsOwnAddress(v, c)
	}
	return slices.ContainsFunc(l.open, isDirect) || slices.ContainsFunc(s.deflect(l.attempts), isPromising)
}

// mayHaveSteered reports whether a connection may have used the plan's rules. A connection with NAT is a direct one,
// and so is one from the host's address on another interface.
func (p *Plan) mayHaveSteered(c hostconns.Conn) bool {
	return !c.Translated.IsValid() && contains(p.Sources, c.Client.Addr())
}
