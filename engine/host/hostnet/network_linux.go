package hostnet

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"sheaf/netstack/tun"
)

// ReadNetwork reads the interfaces, addresses and routes over netlink. With an error, it returns what it could read.
func ReadNetwork() (*Network, error) {
	n := &Network{MarkRules: readMarkRules()}
	links, linksErr := netlink.LinkList()
	names := map[int]string{}
	for _, l := range links {
		names[l.Attrs().Index] = l.Attrs().Name
	}
	for _, l := range links {
		a := l.Attrs()
		i := newInterface(a.Name, a.MTU, a.Flags)
		i.LacksCarrier = a.RawFlags&unix.IFF_LOWER_UP == 0
		i.IsTUN = l.Type() == "tuntap"
		i.Master = names[a.MasterIndex]
		n.Interfaces = append(n.Interfaces, i)
	}
	addresses, addressesErr := netlink.AddrList(nil, netlink.FAMILY_ALL)
	ages := readAddressAges()
	for _, a := range addresses {
		if ip, ok := netip.AddrFromSlice(a.IP); ok {
			ones, _ := a.Mask.Size()
			n.Addresses = append(n.Addresses, Entry{
				Prefix:    netip.PrefixFrom(ip.Unmap(), ones),
				Interface: names[a.LinkIndex],
				Age:       ages[ip.Unmap()],
			})
		}
	}
	routes, routesErr := netlink.RouteListFiltered(netlink.FAMILY_ALL,
		&netlink.Route{Table: unix.RT_TABLE_UNSPEC}, netlink.RT_FILTER_TABLE)
	for i := range routes {
		n.addRoute(&routes[i], names)
	}
	for _, err := range []error{linksErr, addressesErr, routesErr} {
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return n, err
		}
	}
	return n, nil
}

// addRoute adds a route of IPv4 or IPv6, given the names of the interfaces by their index.
func (n *Network) addRoute(r *netlink.Route, names map[int]string) {
	if r.Dst == nil || (r.Family != netlink.FAMILY_V4 && r.Family != netlink.FAMILY_V6) {
		return
	}
	ip, _ := netip.AddrFromSlice(r.Dst.IP)
	if r.Family == netlink.FAMILY_V4 {
		ip = ip.Unmap()
	}
	ones, _ := r.Dst.Mask.Size()
	entry := Entry{
		Prefix: netip.PrefixFrom(ip, ones), Interface: names[r.LinkIndex], Metric: r.Priority,
		IsSpare: tun.IsSpare(r), IsFallback: tun.IsFallback(r), IsOnward: tun.IsOnward(r),
	}
	for _, hop := range r.MultiPath {
		entry.Hops = append(entry.Hops, names[hop.LinkIndex])
	}
	switch {
	case r.Table == unix.RT_TABLE_MAIN:
		n.Routes = append(n.Routes, entry)
	case r.Type == unix.RTN_UNICAST:
		n.OtherRoutes = append(n.OtherRoutes, entry)
	}
}

// readMarkRules returns none if it cannot list the rules, which doctor reports elsewhere.
func readMarkRules() (found []MarkRule) {
	rules, _ := netlink.RuleList(netlink.FAMILY_ALL)
	for _, r := range rules {
		if (r.Mark != 0 || r.Mask != nil) && !tun.IsOwnRule(uint32(r.Table)) {
			found = append(found, MarkRule{Priority: r.Priority, IsIPv6: r.Family == netlink.FAMILY_V6})
		}
	}
	return found
}

// readAddressAges returns how long the host has had each address, as far as that can be read.
func readAddressAges() map[netip.Addr]time.Duration {
	// The third field of struct ifa_cacheinfo is the time of creation, in hundredths of a second since boot.
	const (
		createdAt = 8
		tick      = 10 * time.Millisecond
	)
	request := nl.NewNetlinkRequest(unix.RTM_GETADDR, unix.NLM_F_DUMP)
	request.AddData(nl.NewIfAddrmsg(netlink.FAMILY_ALL))
	messages, _ := request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWADDR)
	var now unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) != nil {
		return nil
	}
	ages := make(map[netip.Addr]time.Duration)
	for _, m := range messages {
		attributes, _ := nl.ParseRouteAttrAsMap(m[unix.SizeofIfAddrmsg:])
		address, ok := netip.AddrFromSlice(attributes[unix.IFA_ADDRESS].Value)
		if info := attributes[unix.IFA_CACHEINFO].Value; ok && len(info) >= unix.SizeofIfaCacheinfo {
			// The difference is signed, because the kernel's stamp wraps, and may be slightly ahead of the clock.
			ticks := int32(uint32(now.Nano()/int64(tick)) - binary.NativeEndian.Uint32(info[createdAt:]))
			ages[address] = (time.Duration(ticks) * tick).Abs()
		}
	}
	return ages
}
