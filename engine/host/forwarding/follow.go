package forwarding

import (
	"net/netip"
	"slices"

	"sheaf/engine/host/hostnet"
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

// follow returns the further interfaces that should forward.
func (f *follower) follow(n *hostnet.Network, saved lines, lans []netip.Prefix) (followed []string, refused []refusal) {
	v := f.version
	if !slices.Contains(saved.on, v.Setting(f.tunnel)) {
		return nil, nil
	}
	f.network = n
	f.on = slices.DeleteFunc(v.interfacesIn(saved.on), func(name string) bool { return name == f.tunnel })
	f.off = v.interfacesIn(saved.off)
	f.updateUplinks()

	lans = slices.DeleteFunc(slices.Clone(lans), func(lan netip.Prefix) bool { return !v.Has(lan) })
	places := make([][]string, len(lans))
	for i, lan := range lans {
		places[i], _ = Place(n, lan, f.tunnel)
		if len(places[i]) == 0 { // The LAN may lie behind the default router.
			places[i] = slices.DeleteFunc(slices.Clone(f.uplinks), func(name string) bool { return !f.hasPort(name, f.on) })
		}
	}

	inUse := slices.Concat(places...)
	isVacant := func(name string) bool { return !slices.Contains(inUse, name) && !slices.Contains(f.uplinks, name) }
	// If an interface that is turned off has gone, any other may be its successor.
	mayFollow := !slices.ContainsFunc(f.off, f.hasGone) &&
		(slices.Contains(saved.on, v.Setting(f.tunnel+AnyLAN)) || slices.ContainsFunc(f.on, isVacant))
	mayReplaceUplink := slices.Contains(saved.on, v.Setting(f.tunnel+AnyUplink)) && slices.ContainsFunc(f.on, f.hasGone)

	for i, place := range places {
		var closed []string
		for _, name := range place {
			switch {
			case name == f.tunnel || slices.Contains(f.on, name) || slices.Contains(f.off, name) || f.hasPort(name, f.off):
			case f.hasPort(name, f.on):
				followed = append(followed, name)
			case !mayFollow:
			case f.isForeign(name) && !(mayReplaceUplink && len(place) == 1 && slices.Contains(f.uplinks, name)):
				closed = append(closed, name)
			default:
				followed = append(followed, name)
			}
		}
		if len(closed) > 0 && len(closed) == len(place) {
			refused = append(refused, refusal{lans[i], closed[0]})
		}
	}

	f.network = nil
	slices.Sort(followed)
	return slices.Compact(followed), refused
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
func (f *follower) hasPort(master string, among []string) bool {
	return slices.ContainsFunc(f.network.Interfaces, func(i hostnet.Interface) bool {
		return i.Master == master && (slices.Contains(among, i.Name) || f.hasPort(i.Name, among))
	})
}

// isForeign reports whether somebody else may have chosen an interface's addresses. That holds for an uplink, a modem and a
// VPN, and for an interface whose network collides with that of an interface that has a line.
func (f *follower) isForeign(name string) bool {
	i := f.network.Interface(name)
	if i == nil || i.IsPointToPoint || slices.Contains(f.uplinks, name) {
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
