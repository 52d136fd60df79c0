package forwarding

import (
	"net/netip"
	"slices"

	"sheaf/engine/host/hostnet"
	"sheaf/netstack/tun"
)

// Place returns the interfaces on which a LAN's packets arrive. It returns none if only a default route leads there,
// and the tunnel's if the LAN is a peer's.
//
// An uplink gets its addresses from somebody else, so they can overlap a LAN by accident. If the same addresses are
// attached to another interface too, the uplink is therefore only among the doubtful interfaces.
func Place(n *hostnet.Network, lan netip.Prefix, tunnel string) (interfaces, doubtful []string) {
	entries := entriesFor(n, lan, tunnel)
	v := versionOf(lan)
	isWhole := func(e hostnet.Entry) bool { return e.Prefix.Masked() == lan }
	isAttachedElsewhere := func(uplink hostnet.Entry) bool {
		return slices.ContainsFunc(entries, func(e hostnet.Entry) bool {
			collides := e.Prefix.Overlaps(uplink.Prefix) && (isWhole(e) || !isWhole(uplink))
			return collides && isSegment(n, e) && !v.IsUplink(n, e.Interface)
		})
	}

	for _, e := range entries {
		for _, name := range append([]string{e.Interface}, e.Hops...) {
			switch {
			case name == "" || name == "lo" || slices.Contains(interfaces, name):
			case name != tunnel && e.IsSpecific() && v.IsUplink(n, name) && isAttachedElsewhere(e):
				doubtful = append(doubtful, name)
			default:
				interfaces = append(interfaces, name)
			}
		}
	}

	slices.Sort(doubtful)
	doubtful = slices.DeleteFunc(slices.Compact(doubtful), func(name string) bool { return slices.Contains(interfaces, name) })
	return interfaces, doubtful
}

// isSegment reports whether an entry is a network in which devices can be the host's neighbours.
func isSegment(n *hostnet.Network, e hostnet.Entry) bool {
	i := n.Interface(e.Interface)
	return i != nil && i.IsUp && !i.IsPointToPoint && !tun.IsContainerBridge(i.Name) && !e.IsOnward && !e.Prefix.IsSingleIP()
}

// IsUplink reports whether an interface has a default route of this version, in any table.
func (v Version) IsUplink(n *hostnet.Network, name string) bool {
	isDefault := func(r hostnet.Entry) bool {
		return !r.IsSpecific() && v.Has(r.Prefix) && (r.Interface == name || slices.Contains(r.Hops, name))
	}
	return slices.ContainsFunc(n.Routes, isDefault) || slices.ContainsFunc(n.OtherRoutes, isDefault)
}

// entriesFor returns the addresses and routes inside a LAN, or else the most specific ones around it.
func entriesFor(n *hostnet.Network, lan netip.Prefix, tunnel string) []hostnet.Entry {
	var inside, covering []hostnet.Entry
	for _, e := range slices.Concat(n.Addresses, n.Routes, n.OtherRoutes) {
		if e.IsFallback {
			e.Interface = tunnel
		}
		isUnusable := (e.Interface == "" && len(e.Hops) == 0) || (!e.IsSpecific() && e.Prefix != lan)
		switch {
		case isUnusable || !e.Prefix.Overlaps(lan):
		case e.Prefix != lan && isModem(n, e.Interface): // Its addresses overlap a LAN only by accident.
		case e.Prefix.Bits() >= lan.Bits():
			inside = append(inside, e)
		case len(covering) == 0 || e.Prefix.Bits() > covering[0].Prefix.Bits():
			covering = []hostnet.Entry{e}
		case e.Prefix.Bits() == covering[0].Prefix.Bits():
			covering = append(covering, e)
		}
	}

	if len(inside) == 0 {
		return covering
	}
	return inside
}

// isModem reports whether an interface has a default route, but no LAN.
func isModem(n *hostnet.Network, name string) bool {
	i := n.Interface(name)
	return i != nil && i.IsPointToPoint &&
		slices.ContainsFunc(n.Routes, func(r hostnet.Entry) bool { return r.Prefix.Bits() == 0 && r.Interface == name })
}
