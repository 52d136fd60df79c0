//go:build linux

package tun

import (
	"cmp"
	"net/netip"

	"golang.org/x/sys/unix"
)

// These are the rules of steering, for the server 192.0.2.2:1883 and the steering table T:
//
//	115: from 10.1.0.9 to 192.0.2.2 sport 4000 goto 117      The client jumps over the rules that steer.
//	115: from 10.1.0.1 to 192.0.2.2 sport 16000 lookup 220   An exit takes one of the host's own tables.
//	116: from 10.1.0.0/24 to 192.0.2.2 dport 1883 lookup T   This rule steers.
//	117: to 192.0.2.2 nop                                    The jumps land here.
const (
	exemptPriority  = SteeringPriority - 1
	landingPriority = SteeringPriority + 1
)

// markMask selects the bits of a firewall mark that hold a server's port.
const markMask = 0xFFFF0000

// steeringRule returns the rule that sends all packets for an address to a steering table.
func steeringRule(table uint32, to netip.Addr) rule {
	r := rule{family: family(to), priority: SteeringPriority, action: unix.FR_ACT_TO_TBL, table: table}
	r.to = onlyAddress(to)
	return r
}

// serverRule returns the rule that sends the TCP connections to a server to a steering table.
func serverRule(table uint32, server netip.AddrPort) rule {
	r := steeringRule(table, server.Addr())
	r.proto = unix.IPPROTO_TCP
	r.ports = onlyPort(server.Port())
	return r
}

// markRule is like serverRule, but selects the firewall mark that stands for the server's port. A firewall rule can ask
// whether a packet will be steered, but its look-up has no port. The firewall puts the port into the mark instead.
func markRule(table uint32, server netip.AddrPort) rule {
	r := steeringRule(table, server.Addr())
	r.mark = markOf(server)
	r.mask = markMask
	return r
}

func markOf(server netip.AddrPort) uint32 { return uint32(server.Port()) << 16 }

// withSource returns r for only some sources.
func (r rule) withSource(from netip.Prefix) rule {
	if from.Bits() > 0 { // The kernel lists a rule for all sources without any.
		r.from = from.Masked()
	}
	return r
}

// withSourcePorts returns r for only some source ports.
func (r rule) withSourcePorts(ports portRange) rule {
	r.sourcePorts = ports
	return r
}

// forOwnPackets returns r for only the host's own packets.
func (r rule) forOwnPackets() rule {
	r.in = ownPackets
	return r
}

// asJump returns a rule that makes the packets of r skip the rules that steer.
func (r rule) asJump() rule {
	r.priority = exemptPriority
	r.action = unix.FR_ACT_GOTO
	r.target = landingPriority
	return r
}

// asLanding returns a rule that does nothing, because the kernel can jump only to a rule that exists.
func (r rule) asLanding() rule {
	r.priority = landingPriority
	r.action = unix.FR_ACT_NOP
	return r
}

// asExit returns a rule that sends the host's own packets of an exit to the exit's table.
func (r rule) asExit(e exit) rule {
	r.priority = exemptPriority
	r.group = r.table
	r.table = e.table
	return r.withSource(onlyAddress(e.source)).forOwnPackets()
}

// owner returns the number that shows to which mechanism and gateway a rule belongs.
func (r rule) owner() uint32 { return cmp.Or(r.group, r.table) }

// belongsToSteering reports whether a rule is one of any gateway's steering or blocks.
func (r rule) belongsToSteering() bool { return isSteeringTable(r.owner()) }

// steers reports whether the rule leads an address's packets to a gateway's interface.
func (r rule) steers(to netip.Addr) bool {
	return r.priority == SteeringPriority && r.to.Addr() == to && isSteeringTable(r.table) && !isBlockTable(r.table)
}

// server returns the server of a serverRule. The port of any other rule of steering is zero.
func (r rule) server() netip.AddrPort { return netip.AddrPortFrom(r.to.Addr(), r.ports.first) }
