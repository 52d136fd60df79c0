package adopted

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/adoption/pathrace"
	"sheaf/engine/adoption/steer"
	"sheaf/engine/config"
	"sheaf/engine/fleet/settings"
	"sheaf/engine/host/hostconns"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
)

// This file tells package steer what the configuration, the routes and the host permit.

// A steeringPort is a port whose host can send it the connections to single servers, as a TUN interface is.
type steeringPort interface {
	steer.Rules
	CanSteer(server netip.Addr) error
}

var errNoSteeringPort = errors.New("the site's gateway has no [tun] table")

// AtHub returns the servers that this gateway's hub has adopted for it, and those of
// them whose TLS that hub decrypts.
func AtHub(cfg *config.Config) (all, decrypted []netip.AddrPort) {
	for _, a := range cfg.Adopted {
		all = append(all, a.Server)
		if a.TLS {
			decrypted = append(decrypted, a.Server)
		}
	}
	return all, decrypted
}

// Adopt moves the connections to the adopted servers of a configuration to its hubs. It returns why it cannot, or "".
func (s *Steering) Adopt(cfg *config.Config, hubs []config.Peer, host settings.Host) (problem string) {
	var selected []*peers.Peer
	for i := range hubs {
		if p := s.cfg.Peers.ByName(hubs[i].Name); p != nil {
			selected = append(selected, p)
		}
	}
	s.cfg.Hubs.Set(selected)

	survey := steer.Survey{
		Servers: steer.ServersOf(cfg), Subnets: cfg.AdoptedFrom,
		Addresses: host.Addresses, LANs: host.LANs, Routers: host.Routers,
		Unsupported: s.cannotSteer,
		RouteOf: func(a netip.Addr) (peer string, isHub bool) {
			if route := s.cfg.Router.PeerRoute(a); route != nil && route.NextHop != nil {
				return route.NextHop.Name, slices.Contains(selected, route.NextHop)
			}
			return "", false
		},
		Dropped: s.firewallDrops,
	}
	survey.Blocked = func(subnet netip.Prefix, server netip.AddrPort) error {
		return s.BlocksSubnet(&survey, selected, subnet, server)
	}

	if s.ports.GuestsOnly { // No client has the gateway's tunnel address, so leaving it out is no problem.
		survey.Subnets = slices.DeleteFunc(slices.Clone(survey.Subnets), func(p netip.Prefix) bool {
			return p.IsSingleIP() && !s.guests.Cover(p)
		})
	}
	if !s.cfg.Hosts.HasRedirectPort() { // A redirected connection would keep the container's address.
		survey.Containers = host.Containers
	}

	for i := range cfg.Peers {
		if a, err := netip.ParseAddrPort(cfg.Peers[i].Endpoint); err == nil {
			survey.Endpoints = append(survey.Endpoints, a)
		}
	}

	_, withKeys := AtHub(cfg)
	s.keyless.Set(withKeys)
	s.Configure(survey)
	return s.Problem()
}

// cannotSteer returns why the host cannot send the gateway its connections to an address, or nil.
func (s *Steering) cannotSteer(server netip.Addr) error {
	port, ok := s.ports.Main.(steeringPort)
	if !ok {
		return errNoSteeringPort
	}
	return port.CanSteer(server)
}

// BlocksSubnet returns why the gateway or the firewall would drop the packets between a subnet
// and an adopted server, or nil.
func (s *Steering) BlocksSubnet(
	survey *steer.Survey, hubs []*peers.Peer, subnet netip.Prefix, server netip.AddrPort,
) error {
	a := subnet.Addr()
	zone := s.cfg.Router.Locate(a).Zone
	if subnet.IsSingleIP() && zone == routes.ZoneGateway { // The host always gets the replies to its own connections.
		return nil
	}

	isHere := zone == routes.ZoneLocal || zone == routes.ZoneGateway
	for _, hub := range hubs {
		reach := hub.Reach.Load()
		if reach == nil {
			continue
		}
		isListed := slices.ContainsFunc(reach.Prefixes, func(p netip.Prefix) bool {
			return p.Contains(a) && p.Bits() <= subnet.Bits()
		})
		isWithinReach := isListed || (reach.Local && isHere)
		if !isWithinReach {
			return survey.OutOfReach(subnet, hub.Name, reach.Local)
		}
	}

	if s.guests.Cover(subnet) {
		return nil
	}
	return s.firewallDrops(subnet, server)
}

// firewallDrops returns why the host's firewall would not forward a subnet's connections to an adopted server, or nil.
func (s *Steering) firewallDrops(subnet netip.Prefix, server netip.AddrPort) error {
	if s.ports.TUN == nil {
		return nil
	}
	return s.cfg.Firewall.Drops(s.ports.TUN.Name(), subnet, server)
}

// Inspect implements [steer.Inspector].
func (s *Steering) Inspect(client, server netip.AddrPort) (_ pathrace.Access, why string) {
	device := cmp.Or(hostconns.Origin(client, server), client).Addr() // The host routes and filters before NAT.
	uplink, isHidden := s.ports.TUN.InspectDirect(device, server)
	if uplink != "" && !s.guests.Has(device) {
		if err := s.cfg.Firewall.Drops(uplink, netip.PrefixFrom(device, device.BitLen()), server); err != nil {
			return pathrace.AccessNone, fmt.Sprintf("%v has no direct path, because %v", device, err)
		}
	}
	if isHidden {
		return pathrace.AccessTLS, fmt.Sprintf(
			"%v has a direct path only with TLS, because a firewall mark or a user may choose its route", device)
	}
	return pathrace.AccessAll, ""
}
