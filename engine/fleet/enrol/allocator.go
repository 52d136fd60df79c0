package enrol

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/config/tabledir"
	"sheaf/internal/base/cidr"
)

// quarantine is how long a released prefix is kept from other sites. Until then, brokers may still
// send to it on the connections of the site that had it.
const quarantine = 24 * time.Hour

// An allocator chooses a site's name and prefixes. It prefers those that no peer has ever had.
type allocator struct {
	cfg      *config.Config
	roster   Roster
	leaseLog *leaseLog // It must be up to date.
	now      time.Time
}

// assign returns an assignment for the next site of an invitation, or a *Refusal.
func (al allocator) assign(e *Entry, req *request) (a Assignment, err error) {
	if a.Name, err = al.name(e, req.Suffix); err != nil {
		return a, err
	}
	for _, pool := range config.List(al.cfg.Enrol.Pool) {
		avoid := slices.Concat(al.reserved(pool), hostPrefixes(req.Addresses))
		for _, lan := range req.LANs {
			if pool.Overlaps(lan) && !cidr.Covers(lan, pool) {
				avoid = append(avoid, lan.Masked())
			}
		}
		p, ok := al.choose(a.Name, pool, pool.Addr().BitLen(), func(match func(tenure) bool) []netip.Prefix {
			// A peer's prefix that covers the whole pool is a route, and the pool is more specific.
			return append(slices.DeleteFunc(al.leaseLog.overlapping(pool, match), func(p netip.Prefix) bool {
				return cidr.Covers(p, pool)
			}), avoid...)
		})
		if !ok {
			return a, refusef("no tunnel address is left in the pool %v%s", pool, al.explainQuarantine(pool))
		}
		a.Addresses = append(a.Addresses, p.Addr())
	}
	for i, within := range e.HubPrefixes() {
		p, err := al.place(a.Name, within, e.Subnets[i].Bits())
		if err != nil {
			return a, err
		}
		if len(e.Map) > 0 {
			a.Mapped = append(a.Mapped, p)
		}
	}
	return a, nil
}

// place returns a free prefix of a length in a range, for a subnet of the named site.
func (al allocator) place(name string, within netip.Prefix, bits int) (netip.Prefix, error) {
	taken := func(match func(tenure) bool) []netip.Prefix { return al.leaseLog.overlapping(within, match) }
	if bits == within.Bits() { // The operator has chosen this very prefix, so its past does not matter.
		if len(taken(tenure.held)) > 0 {
			return netip.Prefix{}, refusef("%v is taken by other peers", within)
		}
		return within, nil
	}
	p, ok := al.choose(name, within, bits, taken)
	if !ok {
		return netip.Prefix{}, refusef("%v is taken by other peers%s", within, al.explainQuarantine(within))
	}
	return p, nil
}

// choose returns the lowest prefix of a length in a range that was never used. Failing that, it
// returns one whose quarantine has ended, or that an earlier site of the same name had. The
// function taken lists the prefixes whose tenure matches, and any that are reserved.
func (al allocator) choose(
	name string, within netip.Prefix, bits int, taken func(match func(tenure) bool) []netip.Prefix,
) (netip.Prefix, bool) {
	if p, ok := firstFree(within, bits, taken(func(tenure) bool { return true })); ok {
		return p, true
	}
	return firstFree(within, bits, taken(func(t tenure) bool {
		return t.held() || (t.Peer != name && al.inQuarantine(t))
	}))
}

func (al allocator) inQuarantine(t tenure) bool {
	return !t.held() && al.now.Sub(t.Released) < quarantine
}

// explainQuarantine returns the end of a refusal, which says whether waiting will help.
func (al allocator) explainQuarantine(within netip.Prefix) string {
	if len(al.leaseLog.overlapping(within, al.inQuarantine)) == 0 {
		return ""
	}
	return "; what a removed site had becomes free a day after its removal"
}

func errFixedName(name string) error {
	return refusef("this token fixes the name %s; omit --suffix", name)
}

func (al allocator) name(e *Entry, suffix string) (string, error) {
	name := e.Name
	switch {
	case e.Uses == 1 && suffix != "":
		return "", errFixedName(name)
	case suffix != "":
		name += "-" + suffix
	case e.Uses > 1:
		for n := e.Used + 1; name == e.Name || al.leaseLog.wasUsed(name) || al.roster.HasName(name); n++ {
			name = fmt.Sprintf("%s-%d", e.Name, n)
		}
	}
	if tabledir.CheckName(name) != nil {
		return "",
			refusef("the site's name is too long, or has characters other than letters, digits, '.', '_' and '-'")
	}
	if al.roster.HasName(name) {
		// The site prints a refusal in double quotes, so the command has single ones.
		return "", refusef("another peer has the name %s; if this host replaces it or was flashed again, "+
			"run 'sheaf invite --replace %[1]s' on the hub, and join with that token", name)
	}
	if al.leaseLog.hasFile(name) {
		return "",
			refusef("the hub has a file for a peer %s that is not in effect; run there: sheaf peer remove %[1]s", name)
	}
	return name, nil
}

// reserved returns what no site may get from a pool: its first and last address, and those of
// this and other hubs. Hubs have the pool's first host addresses, one each, unless the routes
// name them.
func (al allocator) reserved(pool netip.Prefix) []netip.Prefix {
	all := slices.DeleteFunc(config.List(al.cfg.Enrol.Routes), func(route netip.Prefix) bool {
		return cidr.Covers(route, pool)
	})
	all = append(all, hostPrefix(pool.Addr()), hostPrefix(cidr.Last(pool)))
	if hubs := len(al.cfg.Enrol.Hubs); hubs > 0 {
		for a, n := pool.Addr().Next(), 0; n <= hubs && pool.Contains(a); a, n = a.Next(), n+1 {
			all = append(all, hostPrefix(a))
		}
	}
	if al.cfg.TUN != nil {
		for _, own := range al.cfg.TUN.Address {
			all = append(all, hostPrefix(own.Addr()))
		}
	}
	return append(all, config.LocalPrefixes(al.cfg)...)
}
