package steer

import (
	"cmp"
	"net/netip"
	"slices"

	"sheaf/engine/host/hostconns"
)

// This file ends the watches of clients that the host masquerades, such as containers. Their packets arrive with the
// gateway's own address, so a watch would count them as drops. Only connection tracking knows the real client, and it
// must be asked early, because a short connection is gone by the time that its packets count as lost.

// traceSYN ends the watches of the client behind a SYN from the gateway's own address, and reports whether it has found
// that client. It looks up a single connection, and reads the host's whole table only if that fails while packets
// seem to be dropped.
func (s *Site) traceSYN(v *server, translated netip.AddrPort) bool {
	isWatching := slices.ContainsFunc(v.watches, func(w *watch) bool { return w.state != watchPassed })
	if s.cfg.Conns == nil || !isWatching {
		return false
	}
	v.hasNewOwnSYN = true

	origin := s.cfg.Conns.Origin(translated, v.address)
	hasDrops := slices.ContainsFunc(v.watches, func(w *watch) bool { return w.state != watchPassed && w.drops > 0 })
	if !origin.IsValid() && hasDrops {
		origin = s.searchOrigin(translated, v.address)
	}
	if origin.IsValid() {
		s.endWatchesOf(v, origin.Addr())
	}
	return origin.IsValid()
}

// searchOrigin is like [ConnTable.Origin], but also works on a kernel without ctnetlink, as OpenWrt's is by default.
func (s *Site) searchOrigin(translated, server netip.AddrPort) (origin netip.AddrPort) {
	s.cfg.Conns.List(func(c hostconns.Conn) {
		if c.Server == server && cmp.Or(c.Translated, c.Client) == translated {
			origin = cmp.Or(origin, c.Client)
		}
	})
	return origin
}

// findMasqueraded ends the watches of all clients whose connections have come through with the gateway's tunnel
// address. It reads the host's whole table, and finds the clients that traceSYN misses: a kernel without ctnetlink
// cannot look up a connection, and a step traces only one SYN from each address.
func (s *Site) findMasqueraded(v *server) {
	if s.cfg.Conns == nil {
		return
	}
	v.hasNewOwnSYN = false
	s.cfg.Conns.List(func(c hostconns.Conn) {
		translated := netip.PrefixFrom(c.Translated.Addr(), c.Translated.Addr().BitLen())
		if c.Server == v.address && slices.Contains(v.applied.Sources, translated) {
			s.endWatchesOf(v, c.Client.Addr())
		}
	})
}

// endWatchesOf ends the watches that cover a masqueraded client. The gateway's own address proves nothing about a
// subnet, because its packets are not forwarded.
func (s *Site) endWatchesOf(v *server, client netip.Addr) {
	if s.cfg.IsOwn(client) {
		return
	}
	for _, w := range v.watches {
		if w.prefix.Contains(client) {
			s.endWatch(v, w)
		}
	}
}
