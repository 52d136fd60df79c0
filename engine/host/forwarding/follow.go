package forwarding

import (
	"net/netip"
	"slices"

	"sheaf/engine/host/hostnet"
	"sheaf/netstack/tun"
)

// A follower works out to which interfaces without a line the LANs of one IP version have moved. The package comment has
// its rules. It keeps only the uplinks from one call to the next.
type follower struct {
	version Version
	tunnel  string
	// uplinks has the interfaces that have had a default route since they got an address. An uplink can lose that route and
	// keep its lease, as it does in a failover.
	uplinks []string

	network *hostnet.Network
	// on and off have the interfaces that have a line.
	on, off []string
}

// A refusal is a LAN that is only on an interface to which the gateway does not follow it.
type refusal struct {
	lan   netip.Prefix
	iface string
}

// A strayLAN is a LAN that no interface with a line has.
type strayLAN struct {
	prefix netip.Prefix
	// place has the interfaces that lead to the LAN, and candidates those of them that can be its own.
	place, candidates []string
}

// follow returns the further interfaces that should forward.
func (f *follower) follow(n *hostnet.Network, saved lines, lans []netip.Prefix) (followed []string, refused []refusal) {
	v := f.version
	if !slices.Contains(saved.on, v.Setting(f.tunnel)) {
		return nil, nil
	}
	f.network = n
	defer func() { f.network = nil }()
	f.on = slices.DeleteFunc(v.interfacesIn(saved.on), func(name string) bool { return name == f.tunnel })
	f.off = v.interfacesIn(saved.off)
	f.updateUplinks()

	var strays []strayLAN
	for _, lan := range lans {
		if !v.Has(lan) {
			continue
		}
		place := f.place(lan)
		if !slices.ContainsFunc(place, f.isDecided) {
			mayBeUplink := len(place) == 1 && slices.Contains(saved.on, v.Setting(f.tunnel+AnyUplink))
			strays = append(strays, f.newStray(lan, place, mayBeUplink))
		}
		for _, name := range place {
			if hasPort(n, name, f.on) && !slices.Contains(f.on, name) && !saved.turnOff(n, v, name) {
				followed = append(followed, name)
			}
		}
	}

	// If an interface that is turned off has gone, any other may be its successor.
	if !slices.ContainsFunc(f.off, f.hasGone) {
		var homes []string
		homes, refused = f.findHomes(strays, slices.Contains(saved.on, v.Setting(f.tunnel+AnyLAN)))
		followed = append(followed, homes...)
	}
	slices.Sort(followed)
	return slices.Compact(followed), refused
}

// place returns the interfaces that are up and lead to a LAN.
func (f *follower) place(lan netip.Prefix) []string {
	place, _ := Place(f.network, lan, f.tunnel)
	if len(place) == 0 { // The LAN may lie behind the default router.
		return slices.DeleteFunc(slices.Clone(f.uplinks), func(name string) bool { return !f.isDecided(name) })
	}
	return slices.DeleteFunc(place, func(name string) bool {
		i := f.network.Interface(name)
		return name != f.tunnel && (i == nil || !i.IsUp)
	})
}

// isDecided reports whether an interface, or one of its ports, has a line.
func (f *follower) isDecided(name string) bool {
	withLine := slices.Concat(f.on, f.off)
	return name == f.tunnel || slices.Contains(withLine, name) || hasPort(f.network, name, withLine)
}

func (f *follower) newStray(lan netip.Prefix, place []string, mayBeUplink bool) strayLAN {
	s := strayLAN{prefix: lan, place: place}
	entries := entriesFor(f.network, lan, f.tunnel)
	for _, name := range place {
		// A wider network, or a route to a part of the LAN, says little about where the LAN is.
		fits := func(e hostnet.Entry) bool {
			isInside := e.Prefix.Bits() >= lan.Bits() || lan.IsSingleIP()
			return e.Interface == name && (e.Prefix == lan || (isInside && isSegment(f.network, e)))
		}
		if slices.ContainsFunc(entries, fits) && !f.isForeign(name) && (mayBeUplink || !slices.Contains(f.uplinks, name)) {
			s.candidates = append(s.candidates, name)
		}
	}
	return s
}

// findHomes returns the interfaces to which the stray LANs have clearly moved.
func (f *follower) findHomes(strays []strayLAN, hasAnyLAN bool) (homes []string, refused []refusal) {
	gone := len(slices.DeleteFunc(slices.Clone(f.on), func(name string) bool { return !f.hasGone(name) }))
	if gone == 0 && !hasAnyLAN {
		return nil, nil
	}

	// Each interface that has gone explains one successor, or one LAN that has gone with it. If more is missing, the
	// operator may have deleted a LAN's line, and nothing says which.
	missing := map[string]bool{}
	for _, s := range strays {
		for _, name := range s.candidates {
			missing[name] = true
		}
		if len(s.candidates) == 0 {
			missing[s.prefix.String()] = true
		}
	}
	areSuccessors := len(missing) <= gone

	for _, s := range strays {
		exact := slices.DeleteFunc(slices.Clone(s.candidates), func(name string) bool {
			isLAN := func(p netip.Prefix) bool { return p.Masked() == s.prefix }
			return slices.Contains(f.uplinks, name) || !slices.ContainsFunc(f.networksOf(name), isLAN)
		})
		switch {
		case areSuccessors && len(s.candidates) > 0:
			homes = append(homes, s.candidates...)
		case hasAnyLAN && len(exact) == 1:
			homes = append(homes, exact...)
		case len(s.place) > 0:
			refused = append(refused, refusal{s.prefix, slices.Concat(s.candidates, s.place)[0]})
		}
	}
	return homes, refused
}

func (f *follower) updateUplinks() {
	var uplinks []string
	for _, i := range f.network.Interfaces {
		hasKeptLease := slices.Contains(f.uplinks, i.Name) && len(f.networksOf(i.Name)) > 0
		if hasKeptLease || f.version.IsUplink(f.network, i.Name) {
			uplinks = append(uplinks, i.Name)
		}
	}
	f.uplinks = uplinks
}

func (f *follower) hasGone(name string) bool { return f.network.Interface(name) == nil }

// hasPort reports whether one of some interfaces is a port of a bridge or bond, also by way of another one.
func hasPort(n *hostnet.Network, master string, among []string) bool {
	return slices.ContainsFunc(n.Interfaces, func(i hostnet.Interface) bool {
		return i.Master == master && (slices.Contains(among, i.Name) || hasPort(n, i.Name, among))
	})
}

// isForeign reports whether somebody else may have chosen an interface's addresses. That holds for a modem, a VPN and a
// bridge for containers, and for an interface whose network collides with that of an interface that has a line.
func (f *follower) isForeign(name string) bool {
	i := f.network.Interface(name)
	if i == nil || i.IsPointToPoint || i.IsTUN || tun.IsContainerBridge(name) {
		return true
	}

	own := f.networksOf(name)
	for _, other := range f.on {
		for _, p := range f.networksOf(other) {
			if slices.ContainsFunc(own, p.Overlaps) {
				return true
			}
		}
	}
	return false
}

// networksOf returns the networks in which an interface that is up has an address.
func (f *follower) networksOf(name string) (all []netip.Prefix) {
	if i := f.network.Interface(name); i == nil || !i.IsUp {
		return nil
	}
	for _, a := range f.network.Addresses {
		if a.Interface == name && f.version.Has(a.Prefix) && a.Prefix.Addr().IsGlobalUnicast() {
			all = append(all, a.Prefix)
		}
	}
	return all
}
