package firewall

import "net/netip"

// A Packet describes the first packets of some connections. A field that is empty stands for any value, and a list
// for any of its elements.
type Packet struct {
	Hook     Hook // Hook is Input, Forward or Output.
	IPv6     bool
	Protocol string // Protocol is "tcp" or "udp".
	// In and Out name the interfaces. An empty name stands for neither loopback nor the opposite interface.
	In, Out  string
	From, To []netip.Prefix
	Ports    []uint16 // Ports lists the servers' ports.
	// Redirected is true if a NAT rule has sent the packet to this host.
	Redirected bool

	isReply   bool // isReply is true for the server's answer, whose source port is in Ports.
	isInvalid bool // isInvalid is true if connection tracking cannot place the packet.
	// mayBeMasqueraded is true if NAT may replace the client's address by the host's own.
	mayBeMasqueraded bool
}

// seenAt returns the packet as the chains of a hook can see it. A chain may come before or after NAT, so
// the client's address is unknown in the hooks that translate it.
func (p Packet) seenAt(hook Hook) Packet {
	switch {
	case !p.mayBeMasqueraded:
	case hook == Postrouting && !p.isReply:
		p.From = nil
	case hook == Prerouting && p.isReply:
		p.To = nil
	}
	return p
}

// reply returns the answer to the packet.
func (p Packet) reply() Packet {
	p.In, p.Out = p.Out, p.In
	p.From, p.To = p.To, p.From
	p.Hook = map[Hook]Hook{Input: Output, Forward: Forward, Output: Input}[p.Hook]
	p.isReply = true
	return p
}

// Reversed returns the packets that start connections in the opposite direction, to the same ports.
func (p Packet) Reversed() Packet {
	p = p.reply()
	p.isReply = false
	return p
}

// hooks returns the hooks that the packet passes.
func (p Packet) hooks() []Hook {
	switch p.Hook {
	case Input:
		return []Hook{Prerouting, Input}
	case Output:
		return []Hook{Output, Postrouting}
	}
	return []Hook{Prerouting, Forward, Postrouting}
}
