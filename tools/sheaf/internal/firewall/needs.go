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
	// Sites lists the networks behind the tunnel that exchange packets with others behind it.
	Sites []netip.Prefix
	// Reflector is the TCP port to which the gateway itself sends packets through the TUN interface, or 0.
	Reflector uint16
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

// Reflected returns the packets that a gateway sends to its reflector's port.
// They come from an address that no host has.
func Reflected(tunnel string, port uint16, ipv6 bool) Packet {
	p := Port{"tcp", port}.Arriving(tunnel, ipv6)
	p.From = []netip.Prefix{netip.MustParsePrefix("169.254.0.0/16")}
	if ipv6 {
		p.From = []netip.Prefix{netip.MustParsePrefix("fd00::/8")}
	}
	return p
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
	if needs.Reflector != 0 {
		needs.Private = append(slices.Clip(needs.Private), Port{"tcp", needs.Reflector})
	}
	n = n.Without(needs.Tunnel)
	p := &plan{Needs: needs, uplinks: n.Uplinks(needs.Endpoint, needs.LANs)}
	for _, prefix := range needs.LANs {
		l := lan{prefix, []Segment{{Prefix: prefix}}}
		if prefix.Bits() > 0 {
			l.segments = n.Segments(prefix)
		}
		p.lans = append(p.lans, l)
	}
	for _, prefix := range needs.Sites {
		p.lans = append(p.lans, lan{prefix, []Segment{{Prefix: prefix, Interface: needs.Tunnel}}})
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
			if port == (Port{"tcp", p.Reflector}) {
				o.probes = []Packet{Reflected(p.Tunnel, port.Number, ipv6)}
			}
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

// losesInvalidIn reports whether a forward chain needs the rule for the packets that connection tracking cannot place.
// Those of a connection that has changed its path must reach the gateway, which answers them with a reset.
func (o opening) losesInvalidIn(c *Chain) bool {
	return c.hook == Forward && slices.ContainsFunc(o.probes, func(p Packet) bool {
		p.isInvalid = true
		return c.judge(p) < Passed
	})
}
