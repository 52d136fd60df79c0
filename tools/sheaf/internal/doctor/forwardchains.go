package doctor

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config/binding"
	"sheaf/netstack/tun"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/firewall"
)

// checkForwardChains checks whether the host's firewall forwards connections between the tunnel and each LAN.
func (d *doctor) checkForwardChains(ctx context.Context) {
	t := d.transit()
	if !t.needed() {
		return
	}
	c := forwardChains{doctor: d, transit: t, rules: d.host.firewall().Read(ctx), network: d.outsideNetwork()}
	c.ports = binding.Ports(d.cfg.Bindings())
	c.brokers = d.invitedBrokers()
	_, c.isSite = d.joinNote()
	before := d.failures + d.warnings + d.skipped
	for _, lan := range t.lans {
		for _, s := range c.network.Segments(lan) {
			c.checkSegment(ctx, lan, s)
		}
	}
	open := c.checkUnnamedLANs(ctx)
	switch {
	case d.failures+d.warnings+d.skipped != before:
	case len(open) > 0:
		d.reportUnblocked(c.rules, firewall.Forward, "the forward chains let %s use the tunnel, but not every network",
			display.List(open))
	default:
		d.reportUnblocked(c.rules, firewall.Forward, "no forward chain appears to block the tunnel")
	}
}

// forwardChains holds the input of that check.
type forwardChains struct {
	*doctor
	transit transit
	rules   *firewall.Ruleset
	network firewall.Network
	ports   []uint16         // ports lists the ports on which brokers are expected.
	brokers []netip.AddrPort // brokers lists those of a site's invitation.
	isSite  bool
}

func (c *forwardChains) checkSegment(ctx context.Context, lan netip.Prefix, s firewall.Segment) {
	between := fmt.Sprintf("between %v and %s", s.Prefix, c.tunnelInterface())
	if s.Interface != "" {
		between = fmt.Sprintf("between %v on %s and %s", s.Prefix, s.Interface, c.tunnelInterface())
	}
	fix := func() remedy {
		return c.fixForLANs(c.firewallFix(ctx, c.rules, firewall.Needs{LANs: []netip.Prefix{lan}}), lan)
	}
	switch v := c.judge(s.Into(c.tunnelInterface())); v.Outcome {
	case firewall.Dropped:
		c.fail(subjectFirewall, fix(), "%v drops forwarded packets %s", v.Chain, between)
	case firewall.ProbablyDropped:
		c.warn(subjectFirewall, fix(),
			"%v drops forwarded packets %s, unless a rule that doctor cannot evaluate accepts them", v.Chain, between)
	case firewall.Undecided:
		c.skip(subjectFirewall, "not checked: %v has a rule that doctor cannot evaluate, and that may drop packets %s",
			v.Chain, between)
	case firewall.PartlyPassed:
		c.skip(subjectFirewall,
			"%v forwards only some packets %s; doctor cannot tell whether they are all that you need", v.Chain, between)
	}
}

// judge returns the verdict on the connections that the gateway exists for, given the packets from a LAN. A site's
// clients connect to the tunnel, and a hub's servers accept connections from it. Other gateways may do either.
func (c *forwardChains) judge(outbound firewall.Packet) firewall.Verdict {
	outbound.Protocol = "tcp"
	outbound.Ports = c.ports
	for i := range c.cfg.Peers {
		for _, a := range c.cfg.Peers[i].Allowed {
			if a.Addr().Is6() == outbound.IPv6 {
				outbound.To = append(outbound.To, a.Prefix)
			}
		}
	}
	if c.isSite {
		return c.judgeServers(outbound, c.brokers)
	}
	servers := slices.DeleteFunc(slices.Clone(c.transit.servers), func(s netip.AddrPort) bool {
		return !slices.Contains(outbound.From, hostPrefix(s.Addr()))
	})
	inbound := c.judgeServers(outbound.Reversed(), servers)
	if v := c.rules.Judge(outbound); !machine.EnrolsSites(c.cfg) && len(servers) == 0 && v.Outcome > inbound.Outcome {
		return v
	}
	return inbound
}

// judgeServers returns the worst verdict on the connections to the servers of a packet's IP version. Without any, it
// judges the packet itself.
func (c *forwardChains) judgeServers(p firewall.Packet, servers []netip.AddrPort) firewall.Verdict {
	servers = slices.DeleteFunc(slices.Clone(servers), func(s netip.AddrPort) bool { return s.Addr().Is6() != p.IPv6 })
	if len(servers) == 0 {
		return c.rules.Judge(p)
	}
	v := firewall.Verdict{Outcome: firewall.Passed}
	for _, s := range servers {
		p.To = []netip.Prefix{hostPrefix(s.Addr())}
		p.Ports = []uint16{s.Port()}
		p.Protocol = "tcp"
		if binding.UDPProtocol(c.cfg.Bindings(), s.Port()) != "" {
			p.Protocol = "" // Brokers with TCP use the UDP protocols' ports too.
		}
		v = v.Worse(c.rules.Judge(p))
	}
	return v
}

// checkUnnamedLANs covers the IP versions for which the configuration names no LAN.
// It objects unless one of the networks on this side can use the tunnel. It returns those that can, if others cannot.
func (c *forwardChains) checkUnnamedLANs(ctx context.Context) (open []netip.Prefix) {
	var unnamed []netip.Prefix
	var isCertain bool
	worst := firewall.Verdict{Outcome: firewall.Passed}
	for _, all := range c.transit.unnamedVersions() {
		anyLAN := firewall.Packet{Hook: firewall.Forward, IPv6: all.Addr().Is6(), Out: c.tunnelInterface()}
		v := c.judge(anyLAN)
		hasNetwork := slices.ContainsFunc(c.network.Addresses, func(own firewall.Segment) bool {
			return all.Overlaps(own.Prefix)
		})
		if v.Outcome == firewall.Passed || (v.Outcome == firewall.PartlyPassed && !hasNetwork) {
			continue
		}
		if networks := c.openNetworks(all); len(networks) > 0 {
			open = append(open, networks...)
			continue
		}
		unnamed = append(unnamed, all)
		worst = worst.Worse(v)
		isCertain = isCertain || (v.Outcome == firewall.Dropped && hasNetwork)
	}
	if len(unnamed) == 0 {
		return open
	}
	if worst.Outcome == firewall.Undecided {
		c.skip(subjectFirewall,
			"not checked: %v has a rule that doctor cannot evaluate, and that may drop forwarded packets", worst.Chain)
		return nil
	}
	say := c.warn
	if isCertain && !c.transit.unknown {
		say = c.fail
	}
	say(subjectFirewall, c.firewallFix(ctx, c.rules, firewall.Needs{LANs: unnamed}),
		"%v drops forwarded packets between this host's networks and %s", worst.Chain, c.tunnelInterface())
	return nil
}

// openNetworks returns the attached and routed networks within a prefix from which some connections pass.
func (c *forwardChains) openNetworks(within netip.Prefix) (open []netip.Prefix) {
	for _, own := range slices.Concat(c.network.Addresses, c.network.Routes) {
		own.Prefix = own.Prefix.Masked()
		isLAN := own.Prefix.Addr().IsGlobalUnicast() && !tun.IsContainerBridge(own.Interface)
		isCandidate := isLAN && within.Overlaps(own.Prefix) && !slices.Contains(open, own.Prefix)
		if isCandidate && c.judge(own.Into(c.tunnelInterface())).Outcome >= firewall.PartlyPassed {
			open = append(open, own.Prefix)
		}
	}
	return open
}
