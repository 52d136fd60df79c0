package steer

import (
	"cmp"
	"errors"
	"io/fs"
	"net/netip"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/host/hostconns"
)

// A site lists the kernel's connections before it changes its rules, and it cannot do both at the same instant.
// A latecomer is a direct connection that is answered in between. It is in its handshakes when the rules take it,
// so it must not be reset yet (lull.go). This file lets it stay on the direct path for a few seconds:
//
//  1. The site notices it in the listing that follows the rules, or by a segment that reaches the gateway.
//  2. A rule exempts it from steering. The gateway drops its segments, and the client repeats them on the direct path.
//  3. After the next lull, the server enters a second time, which moves the latecomer like any direct connection.

const (
	// graceTime is how long the site watches for latecomers, and also how long it gives the last one to show up on the
	// direct path again. It covers a retransmission over a satellite.
	graceTime = 4 * time.Second
	// maxLatecomers bounds the rules that exempt the latecomers of one server. Further ones are reset.
	maxLatecomers = 64
)

// A grace tells the latecomers from the other connections that the gateway does not know. The zero value finds none.
type grace struct {
	// until is when the site stops watching.
	until time.Duration
	// settled has the clients that were connected when the site decided to enter. It is never modified.
	settled map[netip.AddrPort]bool
	// held has the clients whose segments have been dropped, and is false for those that have been released.
	// noticed has those that the site's next step must exempt.
	held    map[netip.AddrPort]bool
	noticed []netip.AddrPort
}

// isLate reports whether a client's connection is a latecomer, given that it has not begun in the tunnel. No rule can
// exempt a guest. The caller holds mu.
func (s *server) isLate(now time.Duration, client netip.AddrPort) bool {
	return s.phase.carries() && now < s.grace.until && !s.grace.settled[client] && !s.guests.Has(client.Addr())
}

// beginGrace starts to watch for the connections that are not settled, or stops watching if settled is nil. It must
// precede the rules. The caller holds the site's lock.
func (s *Site) beginGrace(v *server, settled map[netip.AddrPort]bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.grace = grace{}
	if settled != nil && s.cfg.Exemptions != nil {
		v.grace = grace{until: never, settled: settled, held: map[netip.AddrPort]bool{}}
	}
}

// limitGrace starts the time of a grace, once the rules are in place. The caller holds the site's lock.
func (s *Site) limitGrace(v *server) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.grace.until = min(v.grace.until, s.now()+graceTime)
}

// holdLate reports whether a segment must be dropped, because it belongs to a latecomer. The segment's connection must
// not be in the flow table. The caller holds mu.
func (s *server) holdLate(now time.Duration, client netip.AddrPort, segment header.TCP) bool {
	const state = header.TCPFlagAck | header.TCPFlagSyn | header.TCPFlagFin | header.TCPFlagRst
	if segment.Flags()&state != header.TCPFlagAck || !s.isLate(now, client) {
		return false
	}
	// If either table may lack connections, an unknown one need not be new.
	if s.old.hasUnlisted || s.flows.incomplete {
		return false
	}

	g := &s.grace
	isHeld, isNoted := g.held[client]
	if !isNoted && len(g.held) < maxLatecomers {
		isHeld = true
		g.held[client] = true
	}
	if isHeld && !slices.Contains(g.noticed, client) {
		g.noticed = append(g.noticed, client)
	}
	return isHeld
}

// exemptListed exempts a listed connection if it is a latecomer, and reports whether it has done so.
// The caller holds the site's lock.
func (s *Site) exemptListed(now time.Duration, v *server, c hostconns.Conn) bool {
	v.mu.Lock()
	isLate := v.isLate(now, c.Client)
	v.mu.Unlock()
	return isLate && s.exempt(v, c.Client)
}

// exemptNoticed exempts the latecomers whose segments have reached the gateway. It releases those that cannot stay
// direct, so that their next segments are answered with a reset. The caller holds the site's lock.
func (s *Site) exemptNoticed(v *server) {
	v.mu.Lock()
	noticed := v.grace.noticed
	settled := v.grace.settled
	v.grace.noticed = nil
	v.mu.Unlock()

	for _, sender := range noticed {
		client := cmp.Or(s.cfg.Conns.Origin(sender, v.address), sender) // A container's segment has the gateway's address.
		if settled[client] || !s.restore(v, client) {
			v.mu.Lock()
			v.grace.held[sender] = false
			v.mu.Unlock()
		}
	}
}

// restore returns a latecomer to the direct path after a segment of it has been steered, and reports whether that has
// worked. The caller holds the site's lock.
func (s *Site) restore(v *server, client netip.AddrPort) bool {
	if !s.exempt(v, client) {
		return false
	}
	// The host has tracked the steered segment without the direct path's NAT. Once it has forgotten that,
	// it translates the next segment like a first one, and normally chooses the same port as before.
	err := s.cfg.Conns.Untrack(hostconns.Conn{Client: client, Server: v.address})
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, hostconns.ErrNotTracking) {
		s.unexempt(v, client) // Its packets would leave the site with a private address.
		return false
	}
	return true
}

// exempt lets a latecomer skip the rules, and reports whether that has worked. The caller holds the site's lock.
func (s *Site) exempt(v *server, client netip.AddrPort) bool {
	if !slices.Contains(v.latecomers, client) {
		if len(v.latecomers) == maxLatecomers {
			return false
		}
		v.latecomers = append(v.latecomers, client)
		if !s.setExemptions(v) {
			s.unexempt(v, client) // The host would otherwise try that rule again with every other change, and fail.
			return false
		}
	}
	v.movableAt = s.now() + graceTime
	return true
}

func (s *Site) unexempt(v *server, client netip.AddrPort) {
	v.latecomers = slices.DeleteFunc(v.latecomers, func(other netip.AddrPort) bool { return other == client })
	s.setExemptions(v)
}

// endExemptions lets the rules take the latecomers. The caller holds the site's lock.
func (s *Site) endExemptions(v *server) {
	if len(v.latecomers) > 0 {
		v.latecomers = nil
		s.setExemptions(v)
	}
}

// setExemptions gives the host the list of latecomers, and reports whether that has worked.
func (s *Site) setExemptions(v *server) bool {
	err := s.cfg.Exemptions.Spare(v.address, v.latecomers)
	if err != nil {
		s.cfg.Log.Warn("cannot change the policy rules for the direct connections that are in their handshakes",
			"server", v.address, "err", err)
	}
	return err == nil
}

// promptLatecomers schedules prompts for the former latecomers that findStale has not found. A client whose ACK was
// dropped may be waiting for the server, whose packets cannot reach it without an entry in connection tracking.
// The caller holds the site's lock.
func (s *Site) promptLatecomers(v *server, latecomers []netip.AddrPort) {
	found := clientsOf(v.stale)
	for _, client := range latecomers {
		c := hostconns.Conn{Client: client, Server: v.address, Target: v.address}
		if found[client] || v.knows(c) || slices.Contains(v.latecomers, client) {
			continue
		}
		_ = s.cfg.Conns.Untranslate(c) // Without an entry, the firewall may drop the prompt.
		v.stale = append(v.stale, c)
		v.rounds = promptRounds
	}
}
