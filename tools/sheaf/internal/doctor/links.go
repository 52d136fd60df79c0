package doctor

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"sheaf/engine/host/hostnet"
	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/machine"
)

// This file has the lowest checks, those of the interfaces and routes that lead to the LANs and to the peers.

const fixUplink = "check this host's uplink, such as its modem"

var fixUnansweredLookup = fixUplink + ", and then that the DNS servers in " + machine.ResolverList() + " answer for that name"

// faultOf says why an interface carries no packets, or returns "". The interface may be nil.
func faultOf(i *hostnet.Interface) string {
	switch {
	case i == nil:
		return ""
	case !i.IsUp:
		return i.Name + " is down"
	case i.LacksCarrier:
		return i.Name + " has no carrier"
	}
	return ""
}

// commonFault returns the fault of one of the entries' interfaces, or "" if any of them may work.
func commonFault(n *hostnet.Network, entries []hostnet.Entry) (fault string) {
	for _, e := range entries {
		fault = faultOf(n.Interface(e.Interface))
		if fault == "" {
			break
		}
	}
	return fault
}

// exits returns the routes of all tables that forward packets, apart from those into the tunnel.
func (d *doctor) exits(n *hostnet.Network) []hostnet.Entry {
	return slices.DeleteFunc(slices.Concat(n.Routes, n.OtherRoutes), func(r hostnet.Entry) bool {
		return r.IsSpare || r.IsFallback || (r.Interface != "" && r.Interface == d.runningInterface())
	})
}

// checkLANs checks the interfaces behind which the tunnel has clients or servers. Any other port may be unused.
func (d *doctor) checkLANs() {
	for _, lan := range d.usedLANs() {
		toLAN := d.waysTo(lan)
		switch fault := commonFault(d.net, toLAN); {
		case fault != "":
			d.warn(subjectLAN,
				plain("check that interface, its cable, and the power of the switch or device at the other end"),
				"%s, so %v is cut off", fault, lan)
		case len(toLAN) > 0:
			d.ok(subjectLAN, "an interface that is up leads to %v", lan)
		default:
			d.skip(subjectLAN,
				"%v was not checked: this host has no address there, and no route of its own for it", lan)
		}
	}
	hasLAN := func(p status.Peer) bool { return len(p.Allowed) > len(p.Addresses) }
	if machine.EnrolsSites(d.cfg) && d.hasPeerUp() && len(d.clients()) == 0 &&
		!slices.ContainsFunc(d.running.Peers, hasLAN) {
		d.skip(subjectLAN, `the hub knows no LAN of its sites, so only their gateways can connect; "%s" adds one`,
			advice.Here("sheaf peer add-subnet NAME PREFIX"))
	}
}

// waysTo returns the host's addresses and routes in a LAN. An interface that is down loses its routes, but keeps its
// IPv4 addresses.
func (d *doctor) waysTo(lan netip.Prefix) []hostnet.Entry {
	entries := slices.Concat(d.ownAddresses(), d.exits(d.net))
	return slices.DeleteFunc(entries, func(e hostnet.Entry) bool {
		return e.Prefix.Bits() == 0 || !e.Prefix.Overlaps(lan)
	})
}

// usedLANs returns the networks on this side that the configuration names, or in which the gateway knows of hosts.
func (d *doctor) usedLANs() []netip.Prefix {
	lans := d.transit().lans
	if d.isRunning() {
		for i := range d.running.Steering {
			lans = append(lans, d.steeredLANs(&d.running.Steering[i])...)
		}
		lans = append(lans, d.lansOfHosts()...)
	}
	slices.SortFunc(lans, netip.Prefix.Compare)
	return slices.DeleteFunc(slices.Compact(lans), func(p netip.Prefix) bool {
		return p.Bits() == 0 || d.isContainerNetwork(p)
	})
}

// lansOfHosts returns the directly connected networks that have one of the running gateway's clients or servers.
func (d *doctor) lansOfHosts() (lans []netip.Prefix) {
	var hosts []netip.Addr
	for i := range d.running.Peers {
		p := &d.running.Peers[i]
		for _, server := range p.Servers {
			hosts = append(hosts, server.Addr())
		}
		for _, c := range p.Clients {
			hosts = append(hosts, c.Address)
		}
	}
	for _, own := range d.ownAddresses() {
		isNeighbour := func(a netip.Addr) bool {
			return own.Prefix.Contains(a) && a != own.Prefix.Addr() && d.peerOf(a) == ""
		}
		if slices.ContainsFunc(hosts, isNeighbour) {
			lans = append(lans, own.Prefix.Masked())
		}
	}
	return lans
}

// uplinkFault says why no packet for any of the addresses can leave this host, or returns "". Without an address, it
// examines the default routes. It reads the tables itself, because userspace mode needs them for nothing else.
func (d *doctor) uplinkFault(to ...netip.Addr) string {
	if slices.ContainsFunc(to, netip.Addr.IsLoopback) {
		return ""
	}
	n, err := d.host.network()
	if err != nil {
		return ""
	}
	routes := slices.DeleteFunc(slices.Concat(n.Addresses, d.exits(n)), func(r hostnet.Entry) bool {
		if len(to) == 0 {
			return r.Prefix.Bits() > 0
		}
		return !slices.ContainsFunc(to, func(a netip.Addr) bool { return r.Prefix.Contains(a.Unmap().WithZone("")) })
	})
	switch {
	case len(routes) > 0:
		return commonFault(n, routes)
	case len(to) == 0:
		return "there is no default route"
	}
	return fmt.Sprint("there is no route to ", to[0].Unmap())
}

// fixForLookup returns the fix for a failed look-up. That is fixName only if the DNS has
// said that the name does not exist.
func (d *doctor) fixForLookup(err error, fixName string) remedy {
	dns, ok := errors.AsType[*net.DNSError](err)
	if !ok || dns.IsNotFound {
		return plain(fixName)
	}
	var resolvers []netip.Addr
	// A local resolver asks an unknown one.
	if at, err := netip.ParseAddrPort(dns.Server); err == nil && !at.Addr().IsLoopback() {
		resolvers = append(resolvers, at.Addr())
	}
	if fault := d.uplinkFault(resolvers...); fault != "" {
		return fixf(fixUplink+", because %s", fault)
	}
	return plain(fixUnansweredLookup)
}
