package firewall

import (
	"errors"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// readNetwork reads the addresses and routes over netlink.
func readNetwork() (n Network, err error) {
	links, linksErr := netlink.LinkList()
	addresses, addressesErr := netlink.AddrList(nil, netlink.FAMILY_ALL)
	routes, routesErr := netlink.RouteList(nil, netlink.FAMILY_ALL)
	for _, err := range []error{linksErr, addressesErr, routesErr} {
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return Network{}, err
		}
	}
	names := map[int]string{}
	for _, l := range links {
		if l.Attrs().Flags&net.FlagLoopback == 0 {
			names[l.Attrs().Index] = l.Attrs().Name
		}
	}
	add := func(list *[]Segment, p netip.Prefix, index int) {
		if p.IsValid() && names[index] != "" {
			*list = append(*list, Segment{p, names[index]})
		}
	}
	for _, a := range addresses {
		if a.IP.IsGlobalUnicast() {
			add(&n.Addresses, prefixOf(a.IPNet), a.LinkIndex)
		}
	}
	for i := range routes {
		r := &routes[i]
		if r.Type != unix.RTN_UNICAST {
			continue
		}
		add(&n.Routes, prefixOf(r.Dst), r.LinkIndex)
		for _, hop := range r.MultiPath {
			add(&n.Routes, prefixOf(r.Dst), hop.LinkIndex)
		}
	}
	return n, nil
}

// prefixOf returns an invalid prefix for anything but an IP network.
func prefixOf(n *net.IPNet) netip.Prefix {
	p, _ := netip.ParsePrefix(n.String())
	return p
}
