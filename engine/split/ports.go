package split

import (
	"net/netip"
	"slices"
)

// Ports lists the ports of pub-sub servers.
type Ports struct {
	All []uint16
	// FromHub lists the ports in All that come only from the settings that this site has received from its hub.
	// ForSites lists the ports in All that come only from the settings that this hub sends to its sites.
	FromHub, ForSites []uint16
	// AdoptedByHub lists the servers that this site's hub has adopted,
	// and AdoptedHere those that this hub has adopted for its sites. They count as brokers on any port.
	// Their ports are not added to All, because other servers may use the same ports for other protocols.
	AdoptedByHub, AdoptedHere []netip.AddrPort
}

// covers reports whether this gateway splits the clients of a server.
func (x *Proxy) covers(server netip.AddrPort) bool {
	o := x.options.Load()
	return o.lists(server) || slices.Contains(o.Ports.AdoptedByHub, server)
}

// lists is like covers, but ignores adoption.
func (o *Options) lists(server netip.AddrPort) bool {
	if len(o.Servers) > 0 {
		return slices.Contains(o.Servers, server)
	}
	return slices.Contains(o.Ports.All, server.Port())
}

// coversByOwnFile reports whether this gateway's own configuration covers a server. Unlike covers, it ignores the ports
// and the adopted servers that a hub has sent, and includes the servers that this gateway has adopted.
func (x *Proxy) coversByOwnFile(server netip.AddrPort) bool {
	o := x.options.Load()
	isOwnChoice := len(o.Servers) > 0 || !slices.Contains(o.Ports.FromHub, server.Port())
	return (o.lists(server) && isOwnChoice) || slices.Contains(o.Ports.AdoptedHere, server)
}

// mayRefuse reports whether the peer may refuse streams to a covered server.
// A slim gateway does so if the port is not in its own configuration file. Packet mode still reaches that server.
func (p *Peer) mayRefuse(server netip.AddrPort) bool {
	o := p.proxy.options.Load()
	return len(o.Servers) == 0 && slices.Contains(o.Ports.ForSites, server.Port()) && !p.cfg.ServesSitePorts()
}

// A Site describes which clients a peer splits, as far as this gateway knows.
type Site struct {
	Servers  []netip.AddrPort // Servers is the peer's own list, or empty.
	HasPorts bool             // HasPorts is set if the peer uses Ports.ForSites.
}

// Covers reports whether one of the two gateways would split a connection between a host at this end
// and one behind the peer.
func (p *Peer) Covers(local, remote netip.AddrPort, site Site) bool {
	x := p.proxy
	if _, terminated := x.cfg.TLS[remote]; terminated || (x.covers(remote) && !p.mayRefuse(remote)) {
		return true
	}
	if len(site.Servers) > 0 {
		return slices.Contains(site.Servers, local)
	}
	ports := x.options.Load().Ports
	return slices.Contains(ports.All, local.Port()) && (site.HasPorts || !slices.Contains(ports.ForSites, local.Port()))
}

// IsBrokerPort reports whether pub-sub servers listen on a port. It takes no lock.
func (x *Proxy) IsBrokerPort(port uint16) bool {
	ports := &x.options.Load().Ports
	hasPort := func(server netip.AddrPort) bool { return server.Port() == port }
	return slices.Contains(ports.All, port) ||
		slices.ContainsFunc(ports.AdoptedByHub, hasPort) ||
		slices.ContainsFunc(ports.AdoptedHere, hasPort)
}
