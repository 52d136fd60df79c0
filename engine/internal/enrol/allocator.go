package enrol

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
)

// An allocator chooses a site's name and prefixes. It has no state of its own: whatever no peer
// has is free, so removing a peer frees its addresses.
type allocator struct {
	cfg    *config.Config
	roster Roster
}

// assign returns an assignment for the next site of an invitation, or a *Refusal.
func (al allocator) assign(e *Entry, suffix string) (a Assignment, err error) {
	if a.Name, err = al.name(e, suffix); err != nil {
		return a, err
	}
	for _, pool := range config.List(al.cfg.Enrol.Pool) {
		reserved := al.reserved(pool)
		p, ok := firstFree(pool, pool.Addr().BitLen(), func(p netip.Prefix) bool { return al.roster.Overlaps(p) || contains(reserved, p.Addr()) })
		if !ok {
			return a, refusef("no tunnel address is left in the pool %v", pool)
		}
		a.Addresses = append(a.Addresses, p.Addr())
	}
	for i, within := range e.HubPrefixes() {
		p, ok := firstFree(within, e.Subnets[i].Bits(), al.roster.Overlaps)
		if !ok {
			return a, refusef("%v is taken by other peers", within)
		}
		if len(e.Map) > 0 {
			a.Mapped = append(a.Mapped, p)
		}
	}
	return a, nil
}

func (al allocator) name(e *Entry, suffix string) (string, error) {
	name := e.Name
	switch {
	case e.Uses == 1 && suffix != "":
		return "", refusef("this token fixes the name %s; omit --suffix", name)
	case suffix != "":
		name += "-" + suffix
	case e.Uses > 1:
		for n := e.Used + 1; name == e.Name || al.roster.HasName(name); n++ {
			name = fmt.Sprintf("%s-%d", e.Name, n)
		}
	}
	if config.CheckPeerName(name) != nil {
		return "", refusef("the site's name is too long, or has characters other than letters, digits, '.', '_' and '-'")
	}
	if al.roster.HasName(name) {
		return "", refusef("another peer has the name %s", name)
	}
	return name, nil
}

// reserved returns what no site may get from a pool: its first and last address, and those of
// this and other hubs.
func (al allocator) reserved(pool netip.Prefix) []netip.Prefix {
	all := slices.DeleteFunc(config.List(al.cfg.Enrol.Routes), func(route netip.Prefix) bool { return covers(route, pool) })
	all = append(all, hostPrefix(pool.Addr()), hostPrefix(lastAddr(pool)))
	if al.cfg.TUN != nil {
		for _, own := range al.cfg.TUN.Address {
			all = append(all, hostPrefix(own.Addr()))
		}
	}
	return append(all, config.LocalPrefixes(al.cfg)...)
}
