//go:build linux

package tun

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// A rule is a policy rule (ip-rule(8)) of any program. Package netlink cannot set the flag findsSource, and does not
// list a rule's action.
type rule struct {
	family   int
	priority uint32
	selector

	action uint8 // action is one of the kernel's FR_ACT values.
	// table also shows whose rule it is if the action needs no table.
	table uint32
	// target is the priority to which FR_ACT_GOTO jumps.
	target uint32
	// minBits makes the rule ignore a route whose prefix is shorter. It is suppress_prefixlength plus one.
	minBits int
	// group makes the rule ignore the routes through a group of interfaces. No interface is in the groups of sheaf's
	// rules, so there it only shows whose rule it is.
	group uint32
}

// A selector says to which packets a rule applies. The zero value of each field matches all packets.
type selector struct {
	from, to netip.Prefix
	// in is the name of the interface on which a packet has arrived, and out is that to which its socket is bound.
	in, out            string
	mark, mask         uint32
	tos, proto         uint8
	sourcePorts, ports portRange
	// users applies only if hasUsers is set.
	users    userRange
	hasUsers bool
	// isInverted makes the rule apply to the packets that the other fields do not select.
	isInverted bool
	// findsSource makes an IPv6 rule match a socket that has no address yet, if the address
	// that it would get is in from.
	findsSource bool
	// isPartial is set if another program's rule has a condition for which there is no field.
	isPartial bool
}

// ownPackets is the value of selector.in for the host's own packets.
const ownPackets = "lo"

// A portRange includes its first and its last port.
type portRange struct{ first, last uint16 }

func onlyPort(port uint16) portRange { return portRange{port, port} }

func (r portRange) size() uint16              { return r.last - r.first + 1 }
func (r portRange) contains(port uint16) bool { return r.first <= port && port <= r.last }

// A userRange includes its first and its last user ID.
type userRange struct{ first, last uint32 }

// onlyAddress returns the prefix that has only one address. It is invalid if the address is.
func onlyAddress(a netip.Addr) netip.Prefix {
	if !a.IsValid() {
		return netip.Prefix{}
	}
	return netip.PrefixFrom(a, a.BitLen())
}

// discards reports whether the rule's own action ends a look-up with an error. That is true of every action that the
// kernel does not know, such as OpenWrt's failed_policy.
func (r rule) discards() bool {
	return r.action != unix.FR_ACT_TO_TBL && r.action != unix.FR_ACT_GOTO && r.action != unix.FR_ACT_NOP
}

// looksUp reports whether the rule leads to a table.
func (r rule) looksUp(table uint32) bool { return r.action == unix.FR_ACT_TO_TBL && r.table == table }

// sizeofRuleHeader is the size of struct fib_rule_hdr.
const sizeofRuleHeader = 12

// Package unix lacks these attributes of Linux 6.15.
const (
	fraSourcePortMask = 28
	fraPortMask       = 29
)

// message encodes the rule as a struct fib_rule_hdr with its attributes.
//
//	0       1        2        3    4      5         7       8      12
//	family  dst_len  src_len  tos  table  reserved  action  flags  attributes
func (r rule) message() []byte {
	var flags uint32
	if r.isInverted {
		flags |= unix.FIB_RULE_INVERT
	}
	if r.findsSource {
		flags |= unix.FIB_RULE_FIND_SADDR
	}

	m := []byte{
		byte(r.family), byte(max(r.to.Bits(), 0)), byte(max(r.from.Bits(), 0)),
		r.tos, unix.RT_TABLE_UNSPEC, 0, 0, r.action,
	}
	m = binary.NativeEndian.AppendUint32(m, flags)
	m = appendUint32Attribute(m, unix.FRA_PRIORITY, r.priority)
	m = appendUint32Attribute(m, unix.FRA_TABLE, r.table)
	if r.target != 0 {
		m = appendUint32Attribute(m, unix.FRA_GOTO, r.target)
	}
	if r.minBits != 0 {
		m = appendUint32Attribute(m, unix.FRA_SUPPRESS_PREFIXLEN, uint32(r.minBits-1))
	}
	if r.group != 0 {
		m = appendUint32Attribute(m, unix.FRA_SUPPRESS_IFGROUP, r.group)
	}
	if r.belongsToPins() { // A kernel before Linux 4.17 drops the protocol, so it is not a field of the rule.
		m = appendAttribute(m, unix.FRA_PROTOCOL, []byte{fallbackProtocol})
	}
	return r.appendAttributes(m)
}

func (s selector) appendAttributes(m []byte) []byte {
	if s.from.IsValid() {
		m = appendAttribute(m, unix.FRA_SRC, s.from.Addr().AsSlice())
	}
	if s.to.IsValid() {
		m = appendAttribute(m, unix.FRA_DST, s.to.Addr().AsSlice())
	}
	if s.in != "" {
		m = appendAttribute(m, unix.FRA_IIFNAME, []byte(s.in+"\x00"))
	}
	if s.out != "" {
		m = appendAttribute(m, unix.FRA_OIFNAME, []byte(s.out+"\x00"))
	}
	if s.mark != 0 || s.mask != 0 {
		m = appendUint32Attribute(m, unix.FRA_FWMARK, s.mark)
		m = appendUint32Attribute(m, unix.FRA_FWMASK, s.mask)
	}
	if s.proto != 0 {
		m = appendAttribute(m, unix.FRA_IP_PROTO, []byte{s.proto})
	}
	m = s.sourcePorts.appendAttribute(m, unix.FRA_SPORT_RANGE)
	m = s.ports.appendAttribute(m, unix.FRA_DPORT_RANGE)
	if s.hasUsers {
		users := binary.NativeEndian.AppendUint32(nil, s.users.first)
		m = appendAttribute(m, unix.FRA_UID_RANGE, binary.NativeEndian.AppendUint32(users, s.users.last))
	}
	return m
}

// appendAttribute appends nothing for the zero value.
func (r portRange) appendAttribute(m []byte, kind uint16) []byte {
	if r == (portRange{}) {
		return m
	}
	ports := binary.NativeEndian.AppendUint16(nil, r.first)
	return appendAttribute(m, kind, binary.NativeEndian.AppendUint16(ports, r.last))
}

// parseRule is the inverse of message. It reports false for anything but an IP rule, such as one for multicast routing.
func parseRule(m []byte) (r rule, ok bool) {
	if len(m) < sizeofRuleHeader || (m[0] != unix.AF_INET && m[0] != unix.AF_INET6) {
		return r, false
	}

	flags := uint32Of(m[8:])
	r.family = int(m[0])
	r.tos = m[3]
	r.action = m[7]
	r.isInverted = flags&unix.FIB_RULE_INVERT != 0
	r.findsSource = flags&unix.FIB_RULE_FIND_SADDR != 0

	var isPartial, hasPortMask bool
	for kind, value := range attributes(m[sizeofRuleHeader:]) {
		switch kind {
		case unix.FRA_PRIORITY:
			r.priority = uint32Of(value)
		case unix.FRA_TABLE:
			r.table = uint32Of(value)
		case unix.FRA_GOTO:
			r.target = uint32Of(value)
		case unix.FRA_SUPPRESS_PREFIXLEN: // The kernel lists -1 for none.
			r.minBits = int(uint32Of(value) + 1)
		case unix.FRA_SUPPRESS_IFGROUP:
			r.group = uint32Of(value)
			isPartial = true
		case unix.FRA_SRC:
			r.from = parsePrefix(value, m[2])
		case unix.FRA_DST:
			r.to = parsePrefix(value, m[1])
		case unix.FRA_IIFNAME:
			r.in = string(bytes.TrimRight(value, "\x00"))
		case unix.FRA_OIFNAME:
			r.out = string(bytes.TrimRight(value, "\x00"))
		case unix.FRA_FWMARK:
			r.mark = uint32Of(value)
		case unix.FRA_FWMASK:
			r.mask = uint32Of(value)
		case unix.FRA_IP_PROTO:
			if len(value) > 0 {
				r.proto = value[0]
			}
		case unix.FRA_SPORT_RANGE:
			r.sourcePorts = parsePortRange(value)
		case unix.FRA_DPORT_RANGE:
			r.ports = parsePortRange(value)
		case fraSourcePortMask, fraPortMask: // The kernel lists a full mask for a single port.
			hasPortMask = hasPortMask || !bytes.Equal(value, []byte{0xFF, 0xFF})
		case unix.FRA_UID_RANGE:
			r.users = userRange{uint32Of(value), uint32Of(value[min(len(value), 4):])}
			r.hasUsers = true
		case unix.FRA_PROTOCOL, unix.FRA_FLOW, unix.FRA_PAD: // These do not affect a look-up.
		default:
			isPartial = true
		}
	}

	if hasPortMask { // The rule then matches more ports than those of its ranges.
		r.sourcePorts = portRange{}
		r.ports = portRange{}
		isPartial = true
	}

	// A gateway's rule must equal the one that was added, whatever further attributes a later kernel lists.
	r.isPartial = isPartial && !r.isOwn()
	return r, true
}

func parsePrefix(value []byte, bits uint8) netip.Prefix {
	a, _ := netip.AddrFromSlice(value)
	if p := netip.PrefixFrom(a, int(bits)); p.IsValid() {
		return p
	}
	return netip.Prefix{}
}

func parsePortRange(value []byte) portRange {
	if len(value) < 4 {
		return portRange{}
	}
	return portRange{binary.NativeEndian.Uint16(value), binary.NativeEndian.Uint16(value[2:])}
}

// isOwn reports whether a rule belongs to any gateway.
func (r rule) isOwn() bool {
	return r.belongsToSteering() || r.belongsToPins() || isBypassTable(r.table)
}

// addRule adds a rule behind the others of its priority, even if the kernel has an equal one.
func (s *routeSocket) addRule(r rule) error {
	err := s.request(unix.RTM_NEWRULE, unix.NLM_F_ACK|unix.NLM_F_CREATE, r.message(), nil)
	if err != nil {
		return fmt.Errorf("adding a policy rule with the priority %d: %w", r.priority, err)
	}
	return nil
}

// removeRule deletes a rule, unless it is already gone. The kernel deletes the first rule that has all of its
// selectors, so that may be a narrower one.
func (s *routeSocket) removeRule(r rule) error {
	err := s.request(unix.RTM_DELRULE, unix.NLM_F_ACK, r.message(), nil)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("removing a policy rule with the priority %d: %w", r.priority, err)
	}
	return nil
}

// listRules returns the IP rules, each family's in order of precedence. A kernel without policy routing has none.
func (s *routeSocket) listRules() ([]rule, error) {
	rules, err := dump(s, unix.RTM_GETRULE, sizeofRuleHeader, parseRule)
	lacksPolicyRouting := errors.Is(err, unix.EOPNOTSUPP) || errors.Is(err, unix.EAFNOSUPPORT)
	if err != nil && !lacksPolicyRouting {
		return nil, fmt.Errorf("listing the host's rules: %w", err)
	}
	return rules, nil
}

// hasPolicyRouting reports whether the kernel that has listed the rules supports them for an address family.
func hasPolicyRouting(listed []rule, af int) bool {
	return slices.ContainsFunc(listed, func(r rule) bool { return r.family == af })
}

var errNoPortRules = errors.New("this needs Linux 4.17 or later with policy routing")

// checkPortRules returns why the kernel's rules cannot select a port, or nil. It adds a rule like r that matches no
// packet, because an old kernel accepts a rule and ignores its port.
func (s *routeSocket) checkPortRules(r rule) error {
	r.selector = selector{to: onlyAddress(netip.IPv6Loopback()), proto: unix.IPPROTO_TCP, ports: onlyPort(1)}
	if r.family == unix.AF_INET {
		r.to = onlyAddress(netip.AddrFrom4([4]byte{127, 0, 0, 1}))
	}
	if err := s.addRule(r); err != nil {
		return fmt.Errorf("%w: %w", errors.Unwrap(err), errNoPortRules)
	}

	listed, err := s.listRules()
	if err == nil && !slices.Contains(listed, r) {
		err = errNoPortRules
	}
	return cmp.Or(err, s.removeRule(r))
}
