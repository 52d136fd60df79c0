package steer

import (
	"fmt"
	"net/netip"
	"slices"
)

// This file steers the containers on the site's own host. The container runtime masquerades the packets that leave its
// bridge, so they reach the TUN interface with the gateway's tunnel address, as those of the host's own programs do.
// Containers therefore need only policy rules.
//
// Many hosts have a bridge without any client, so a network that is left out is not reported as a problem.
// If such a network does have connections to the server, package health reports them.

// addContainers adds container networks to a plan, and returns their number. The parameter room limits that number.
func (s *Survey) addContainers(p *Plan, room int) int {
	isTunnelAddress := func(source netip.Prefix) bool {
		return source.IsSingleIP() && slices.Contains(s.Addresses, source.Addr())
	}
	if !slices.ContainsFunc(p.Sources, isTunnelAddress) {
		return 0
	}
	for _, network := range s.Containers {
		if network.Addr().Is4() != p.Server.Addr().Is4() || slices.ContainsFunc(s.Subnets, network.Overlaps) {
			continue
		}
		err := s.Dropped(network, p.Server)
		if len(p.Containers) == room {
			err = errTooManyRules
		}
		if err == nil {
			p.Containers = append(p.Containers, network)
		} else if p.Why == "" {
			p.Why = err.Error()
		}
	}
	p.Sources = append(p.Sources, p.Containers...)
	return len(p.Containers)
}

// subnets returns the sources that the hub accepts.
func (p *Plan) subnets() []netip.Prefix { return p.Sources[:len(p.Sources)-len(p.Containers)] }

// checkContainers gives a network its direct path back if its containers cannot use the tunnel. The caller holds the
// site's lock.
func (s *Site) checkContainers(v *server) {
	suspects, why := v.failingContainers(s.cfg.IsOwn)
	for _, network := range suspects {
		s.suspend(v, network, fmt.Errorf(why, network))
	}
}

// failingContainers returns the container networks that cannot use the tunnel, judging by the recent SYNs, and a
// format string for the reason. It clears that evidence, so that the same SYNs do not count against the site's subnets.
// After NAT, a SYN does not show which network it is from, so all container networks are returned in that case.
func (s *server) failingContainers(isOwn func(netip.Addr) bool) (networks []netip.Prefix, why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	unmasked := slices.IndexFunc(s.plan.Containers, func(p netip.Prefix) bool { return p.Contains(s.refused) })
	stuck := s.stuck
	s.refused = netip.Addr{}
	s.stuck = netip.Addr{}
	switch {
	case len(s.plan.Containers) == 0:
	case unmasked >= 0:
		s.foreign = netip.Addr{}
		return s.plan.Containers[unmasked : unmasked+1],
			"the host does not masquerade the containers in %v on their way into the tunnel"
	case s.foreignSource().IsValid():
		s.foreign = netip.Addr{}
		return s.plan.Containers, "a NAT rule may give the containers in %v an address that the hub does not accept"
	case stuck.IsValid() && isOwn(stuck):
		delete(s.repeats, stuck)
		return s.plan.Containers,
			"the site's firewall probably drops the replies from the tunnel to the containers in %v"
	}
	return nil, ""
}
