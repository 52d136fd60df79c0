package steer

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
)

// maxRules bounds the pairs of a server and a source, each of which needs a policy rule. The kernel walks the rules
// for every packet that it routes. Further servers are not adopted.
const maxRules = 256

var errTooManyRules = fmt.Errorf("the site's servers and subnets need more than %d policy rules", maxRules)

// A Plan says what a site does about one adopted server.
type Plan struct {
	Server netip.AddrPort
	// TLS is set if the hub terminates TLS for the server. A change resets the connections.
	TLS bool
	// Sources lists the subnets whose connections are steered. Without any, the server's path is left alone.
	Sources []netip.Prefix
	// Containers lists the sources that are container networks. The host must masquerade them, because the hub does not
	// accept their addresses.
	Containers []netip.Prefix
	// Why is the reason for leaving out some or all of the site's subnets. Problem is set if devices may therefore
	// miss the tunnel.
	Why     string
	Problem bool
	// Routed is set if an ordinary route leads to the server through the tunnel.
	Routed bool

	// isBehindHub is set unless the server's address or its route rules an adoption out.
	isBehindHub bool
}

// A Survey describes a site, as far as adoption depends on it.
type Survey struct {
	// Servers has a plan for each adopted server, in which only Server and TLS are set.
	Servers []Plan
	// Subnets lists the addresses that the hub accepts from the site.
	Subnets []netip.Prefix
	// Addresses lists the addresses of the host, and LANs the networks that it reaches without its default routers.
	Addresses []netip.Addr
	LANs      []netip.Prefix
	// Routers lists the next hops of the host's routes.
	Routers []netip.Addr
	// Containers lists the networks of the host's own containers.
	Containers []netip.Prefix
	// Endpoints lists the addresses and ports at which the gateway reaches its peers.
	Endpoints []netip.AddrPort

	// RouteOf returns the peer whose subnets contain an address, if any, and whether that is a hub.
	RouteOf func(netip.Addr) (peer string, isHub bool)
	// Unsupported returns why the host cannot steer the connections to an address, or nil.
	Unsupported func(netip.Addr) error
	// Blocked returns why a subnet's connections to a server would fail in the tunnel, or nil.
	// Dropped does the same for a container network, and checks only the host's firewall.
	Blocked, Dropped func(subnet netip.Prefix, server netip.AddrPort) error

	// guests is set by the site.
	guests Guests
}

// plans returns the plan for each server. The hub's outer address, remote, counts as an endpoint,
// because the configuration may give the endpoint only as a host name.
func (s Survey) plans(remote netip.AddrPort) []Plan {
	s.Endpoints = append(slices.Clip(s.Endpoints), remote)
	plans := slices.Clone(s.Servers)
	rules := 0
	for i := range plans {
		p := &plans[i]
		s.complete(p)
		if rules+len(p.Sources) > maxRules {
			p.Sources = nil
			p.decline(errTooManyRules.Error())
		}
		rules += len(p.Sources)
	}
	for i := range plans {
		rules += s.addContainers(&plans[i], maxRules-rules)
	}
	return plans
}

func (p *Plan) decline(why string) {
	p.Why = why
	p.Problem = true
}

func (s *Survey) complete(p *Plan) {
	a := p.Server.Addr()
	subnets := s.subnetsFor(a)
	switch peer, isHub := s.RouteOf(a); {
	case slices.Contains(s.Addresses, a):
		p.decline("it is the site's own address")
	case isHub:
		// An ordinary route already leads through the tunnel, so the server needs no policy rule.
		p.Routed = true
		p.Why = "it is in the hub's subnets"
	case peer != "":
		p.decline(fmt.Sprintf("it is in the subnets of peer %q", peer))
	case slices.Contains(s.Endpoints, p.Server):
		p.decline("it is the tunnel's own endpoint")
	case s.isInLAN(a):
		p.decline("it is in the site's own LAN")
	case len(subnets) == 0 && a.Is6() && !slices.ContainsFunc(s.Addresses, isPublicIPv6):
		// This is not reported as a problem, because such a site has no IPv6 connections that could miss the tunnel.
		p.Why = "the site does not use IPv6"
	case len(subnets) == 0 && a.Is6():
		p.decline("the hub accepts no IPv6 address from the site")
	case len(subnets) == 0:
		p.decline("the hub accepts no IPv4 address from the site")
	default:
		p.isBehindHub = true
		s.selectSources(p, subnets)
	}
}

// subnetsFor returns the site's subnets that have the IP version of an address.
func (s *Survey) subnetsFor(a netip.Addr) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(s.Subnets), func(subnet netip.Prefix) bool {
		return subnet.Addr().Is4() != a.Is4()
	})
}

func isPublicIPv6(a netip.Addr) bool { return a.Is6() && a.IsGlobalUnicast() && !a.IsPrivate() }

// isInLAN reports whether an address belongs to a host at the site. The hub may have another host with the same
// private address. A network that also leads to a peer is the site's uplink, and not its LAN.
func (s *Survey) isInLAN(a netip.Addr) bool {
	isLAN := func(p netip.Prefix) bool {
		return p.Contains(a) && p.Bits() > 0 &&
			!slices.ContainsFunc(s.Endpoints, func(e netip.AddrPort) bool { return p.Contains(e.Addr()) })
	}
	return slices.ContainsFunc(s.Subnets, isLAN) || (a.IsPrivate() && slices.ContainsFunc(s.LANs, isLAN))
}

func (s *Survey) selectSources(p *Plan, subnets []netip.Prefix) {
	unsupported := s.Unsupported(p.Server.Addr())
	for _, subnet := range s.guests.separate(subnets) {
		err := unsupported
		if err == nil || s.guests.Cover(subnet) {
			err = s.Blocked(subnet, p.Server)
		}
		if err == nil {
			p.Sources = append(p.Sources, subnet)
		}
		// A subnet that reach lists is steered even if it seems to be gone, because it may lie behind the default router.
		if err == nil && !subnet.IsSingleIP() && !s.guests.Cover(subnet) {
			err = s.renumbered(subnet)
		}
		if err != nil && !p.Problem {
			p.decline(err.Error())
		}
	}
}

// ServersOf returns the adopted servers of a configuration, for a [Survey].
func ServersOf(cfg *config.Config) (servers []Plan) {
	for _, a := range cfg.Adopted {
		servers = append(servers, Plan{Server: a.Server, TLS: a.TLS})
	}
	return servers
}
