package firewall

import (
	"net/netip"
	"slices"
)

// Needs lists what a firewall must let through for a gateway.
type Needs struct {
	Tunnel string // Tunnel is the name of the TUN interface.
	// Public lists the host's ports that are open to everyone. Endpoint is the address that peers dial, if it is known.
	Public   []Port
	Endpoint netip.Addr
	// Private lists the host's ports that are open to the tunnel.
	Private []Port
	// LANs lists the networks that exchange packets with the tunnel. A prefix of length 0 stands for an unknown
	// network, for which the commands have the word LAN.
	LANs []netip.Prefix
	// Redirect is a TCP port that is open to the LANs, unless it is 0.
	Redirect uint16
}

// A Port is a port of "tcp" or "udp".
type Port struct {
	Protocol string
	Number   uint16
}

// Arriving returns the packets that come in on an interface for the port.
func (p Port) Arriving(in string, ipv6 bool) Packet {
	return Packet{Hook: Input, IPv6: ipv6, Protocol: p.Protocol, In: in, Ports: []uint16{p.Number}}
}

// A plan is a gateway's needs with the host's interfaces.
type plan struct {
	Needs
	uplinks []string
	lans    []lan
}

// A lan is one of the LANs with its parts, of which it has at least one.
type lan struct {
	prefix   netip.Prefix
	segments []Segment
}

func newPlan(needs Needs, n Network) *plan {
	n = n.Without(needs.Tunnel)
	p := &plan{Needs: needs, uplinks: n.Uplinks(needs.Endpoint, needs.LANs)}
	for _, prefix := range needs.LANs {
		l := lan{prefix, []Segment{{Prefix: prefix}}}
		if prefix.Bits() > 0 {
			l.segments = n.Segments(prefix)
		}
		p.lans = append(p.lans, l)
	}
	return p
}

// usesTunnel reports whether any rule is about the TUN interface.
func (p *plan) usesTunnel() bool { return len(p.Private)+len(p.lans) > 0 }

// interfaces returns the interfaces that the LAN's rules name. They name none, which is "", if a part of the LAN
// may turn up elsewhere.
func (l lan) interfaces() []string {
	if l.segments[0].Prefix != l.prefix {
		return []string{""}
	}
	return interfacesOf(l.segments, func(Segment) bool { return true })
}

// address returns a LAN's prefix as a word of a command.
func address(prefix netip.Prefix) string {
	if prefix.Bits() == 0 {
		return "LAN"
	}
	return prefix.String()
}

// An opening is a rule that accepts some packets.
type opening struct {
	rule   Packet
	probes []Packet // The rule is not needed if these packets pass without it.
}

// openings returns the rules that a chain needs if it drops everything. They let only the LANs into the tunnel, and
// the tunnel only into the LANs and the private ports.
func (p *plan) openings() (all []opening) {
	for _, ipv6 := range []bool{false, true} {
		for _, port := range p.Public {
			o := opening{rule: port.Arriving("", ipv6)}
			for _, uplink := range p.uplinks {
				o.probes = append(o.probes, port.Arriving(uplink, ipv6))
			}
			if len(o.probes) == 0 {
				o.probes = []Packet{o.rule}
			}
			all = append(all, o, o.forReplies())
		}
		for _, port := range p.Private {
			o := opening{port.Arriving(p.Tunnel, ipv6), []Packet{port.Arriving(p.Tunnel, ipv6)}}
			all = append(all, o, o.forReplies())
		}
	}
	for _, l := range p.lans {
		for _, name := range l.interfaces() {
			outbound := Segment{l.prefix, name}.Into(p.Tunnel)
			in, out := opening{rule: outbound.Reversed()}, opening{rule: outbound}
			for _, s := range l.segments {
				if probe := s.Into(p.Tunnel); name == "" || name == s.Interface {
					in.probes = append(in.probes, probe.Reversed(), probe.reply())
					out.probes = append(out.probes, probe, probe.Reversed().reply())
				}
			}
			all = append(all, in, out)
			if p.Redirect != 0 {
				clients := Port{"tcp", p.Redirect}.Arriving(name, outbound.IPv6)
				clients.From, clients.Redirected = outbound.From, true
				all = append(all, opening{clients, []Packet{clients}})
			}
		}
	}
	return all
}

func (o opening) forReplies() opening {
	replies := opening{rule: o.rule.reply()}
	for _, probe := range o.probes {
		replies.probes = append(replies.probes, probe.reply())
	}
	return replies
}

// isMissingIn reports whether a chain needs the rule. Outside the input and forward hooks, a rule that accepts
// would bypass unrelated ones, so only a chain that stops the packets needs it.
func (o opening) isMissingIn(c *Chain) bool {
	enough := Undecided
	if c.hook == Input || c.hook == Forward {
		enough = Passed
	}
	return slices.ContainsFunc(o.probes, func(p Packet) bool { return c.judge(p) < enough })
}
