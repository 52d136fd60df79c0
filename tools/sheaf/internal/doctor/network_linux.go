package doctor

import (
	"errors"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"sheaf/internal/base/iprule"
	"sheaf/netstack"
)

// readNetwork reads the interfaces, addresses and routes over netlink.
func readNetwork() (*network, error) {
	links, err := netlink.LinkList()
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, err
	}
	n := &network{markRules: readMarkRules()}
	names := map[int]string{}
	for _, l := range links {
		a := l.Attrs()
		names[a.Index] = a.Name
		n.interfaces = append(n.interfaces, netInterface{
			name: a.Name, mtu: a.MTU, up: a.RawFlags&unix.IFF_UP != 0, loopback: a.RawFlags&unix.IFF_LOOPBACK != 0,
			lacksCarrier: a.RawFlags&unix.IFF_LOWER_UP == 0,
		})
	}
	addresses, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, err
	}
	for _, a := range addresses {
		if ip, ok := netip.AddrFromSlice(a.IP); ok {
			ones, _ := a.Mask.Size()
			n.addresses = append(n.addresses, netEntry{prefix: netip.PrefixFrom(ip.Unmap(), ones), iface: names[a.LinkIndex]})
		}
	}
	for family, all := range map[int]netip.Prefix{
		netlink.FAMILY_V4: netip.PrefixFrom(netip.IPv4Unspecified(), 0),
		netlink.FAMILY_V6: netip.PrefixFrom(netip.IPv6Unspecified(), 0),
	} {
		routes, err := netlink.RouteListFiltered(family, &netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return nil, err
		}
		for i := range routes {
			r := &routes[i]
			prefix := all
			if r.Dst != nil {
				ip, ok := netip.AddrFromSlice(r.Dst.IP)
				if all.Addr().Is4() {
					ip = ip.Unmap()
				}
				if ones, _ := r.Dst.Mask.Size(); ok && ip.BitLen() == all.Addr().BitLen() {
					prefix = netip.PrefixFrom(ip, ones)
				} else {
					continue
				}
			}
			entry := netEntry{
				prefix: prefix, iface: names[r.LinkIndex], spare: netstack.IsSpare(r), ours: netstack.IsFallback(r),
				onward: netstack.IsOnward(r), metric: r.Priority,
			}
			switch {
			case r.Table == unix.RT_TABLE_MAIN:
				n.routes = append(n.routes, entry)
			case r.Type == unix.RTN_UNICAST:
				n.otherRoutes = append(n.otherRoutes, entry)
			}
		}
	}
	return n, nil
}

// readMarkRules returns none if it cannot list the rules, which the check "ip rules" reports.
func readMarkRules() (found []markRule) {
	rules, _ := netlink.RuleList(netlink.FAMILY_ALL)
	for _, r := range rules {
		if (r.Mark != 0 || r.Mask != nil) && !iprule.IsSteeringTable(uint32(r.Table)) {
			found = append(found, markRule{priority: r.Priority, isIPv6: r.Family == netlink.FAMILY_V6})
		}
	}
	return found
}
