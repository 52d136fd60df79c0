package steer

import (
	"net/netip"
	"slices"

	"sheaf/engine/host/hostconns"
)

// This file reads the connections to a server from the kernel. Its methods are called with the site's lock held.

// A listing has the kernel's connections to one server, each once, and up to maxFlows of each kind.
type listing struct {
	// open has the connections that have completed their TCP handshakes, and attempts has the others.
	open, attempts []hostconns.Conn
}

// only returns the connections and attempts that match.
func (l listing) only(matches func(hostconns.Conn) bool) listing {
	isOther := func(c hostconns.Conn) bool { return !matches(c) }
	return listing{
		open:     slices.DeleteFunc(slices.Clone(l.open), isOther),
		attempts: slices.DeleteFunc(slices.Clone(l.attempts), isOther),
	}
}

// connectionsTo leaves out the connections that are closed, or that a NAT rule has redirected elsewhere.
func (s *Site) connectionsTo(server netip.AddrPort) (l listing) {
	if s.cfg.Conns == nil {
		return l
	}
	seenOpen := map[netip.AddrPort]bool{}
	seenAttempts := map[netip.AddrPort]bool{}
	s.cfg.Conns.List(func(c hostconns.Conn) {
		seen, conns := seenOpen, &l.open
		if c.Handshake != hostconns.Complete {
			seen, conns = seenAttempts, &l.attempts
		}
		if c.Server != server || c.Closed || seen[c.Client] || len(seen) == maxFlows {
			return
		}
		seen[c.Client] = true
		if c.Target == server {
			*conns = append(*conns, c)
		}
	})
	return l
}

// directConnections returns the connections outside the tunnel that are reset when a server enters with its plan.
func (s *Site) directConnections(v *server) listing {
	return s.onlyDirect(v, s.connectionsTo(v.address))
}

// onlyDirect returns the part of a listing that directConnections describes.
func (s *Site) onlyDirect(v *server, l listing) listing {
	return l.only(func(c hostconns.Conn) bool {
		isHarmless := c.Handshake != hostconns.Complete && s.isForTunnel(v, c)
		return s.wouldSelect(v, c) && !v.knows(c) && !isHarmless
	})
}

// wouldSelect reports whether a connection is reset when its server enters with its current plan.
func (s *Site) wouldSelect(v *server, c hostconns.Conn) bool {
	return contains(v.plan.Sources, c.Client.Addr()) || s.cfg.IsOwn(c.Client.Addr())
}

// isForTunnel reports whether an attempt comes from the gateway's tunnel address, which no server answers directly.
// A program on this host gets that address if it connects while the gateway is stopping.
func (s *Site) isForTunnel(v *server, c hostconns.Conn) bool {
	source := c.Client.Addr()
	if c.Translated.IsValid() {
		source = c.Translated.Addr()
	}
	return s.cfg.IsOwn(source) && slices.Contains(v.plan.Sources, netip.PrefixFrom(source, source.BitLen()))
}

// deflect keeps the server's answers from as many attempts as it can, and returns the others. It deletes an attempt's
// NAT, so that the SYN-ACK cannot reach the client. The client notices nothing, and repeats its SYN, which is steered.
// The SYN of a program on this host would not be steered, because its socket already has the uplink's address.
func (s *Site) deflect(attempts []hostconns.Conn) (others []hostconns.Conn) {
	for _, c := range attempts {
		canDeflect := c.Handshake == hostconns.Unanswered && c.Translated.IsValid() && !s.cfg.IsOwn(c.Client.Addr())
		if !canDeflect || s.cfg.Conns.Untrack(c) != nil {
			others = append(others, c)
		}
	}
	return others
}
