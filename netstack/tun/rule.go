//go:build linux

package tun

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A steeringRule is a policy rule (ip-rule(8)) that sends the packets for one address to a steering table.
// Package netlink cannot set the flag findsSource.
type steeringRule struct {
	action ruleAction
	// table also shows whose rule it is if the action needs no table.
	table uint32
	// exitTable is the table of actionExit.
	exitTable uint32
	to        netip.Addr
	// from is invalid for any source.
	from netip.Prefix
	// port is the TCP destination port, or zero for any packet.
	port uint16
	// sourcePorts is zero for any source port.
	sourcePorts portRange
	// mark is the value of the bits markMask in the firewall mark, or zero for any mark.
	mark uint32
	// own limits the rule to the host's own packets.
	own bool
	// findsSource makes an IPv6 rule match a socket that has no address yet, if the address
	// that it would get is in from.
	findsSource bool
}

// A portRange includes its first and its last port.
type portRange struct{ first, last uint16 }

func (r portRange) size() uint16              { return r.last - r.first + 1 }
func (r portRange) contains(port uint16) bool { return r.first <= port && port <= r.last }

// A ruleAction says what a steeringRule does with its packets.
type ruleAction uint8

const (
	actionSteer ruleAction = iota // The rule sends them to its table.
	actionJump                    // The rule makes them skip the rules that steer.
	actionLand                    // The rule does nothing, but the kernel can jump only to a rule that exists.
	actionExit                    // The rule sends them to one of the host's own tables.
	actionPark                    // The rule is that of a block whose server is not steered (block.go).
)

// parkedPriority leaves room behind the rules that steer for ten rules without a priority.
const parkedPriority = SteeringPriority + 12

// kernelActions has the kernel's action and the priority for each ruleAction.
var kernelActions = [...]struct {
	action   byte
	priority uint32
}{
	actionSteer: {unix.FR_ACT_TO_TBL, SteeringPriority},
	actionJump:  {unix.FR_ACT_GOTO, SteeringPriority - 1},
	actionLand:  {unix.FR_ACT_NOP, SteeringPriority + 1},
	actionExit:  {unix.FR_ACT_TO_TBL, SteeringPriority - 1},
	actionPark:  {unix.FR_ACT_TO_TBL, parkedPriority},
}

const (
	markMask = 0xFFFF0000
	// sizeofRuleHeader is the size of struct fib_rule_hdr.
	sizeofRuleHeader = 12
)

// message encodes the rule as a struct fib_rule_hdr with its attributes.
//
//	0       1        2        3    4      5         7       8      12
//	family  dst_len  src_len  tos  table  reserved  action  flags  attributes
func (r steeringRule) message() []byte {
	var flags uint32
	if r.findsSource {
		flags = unix.FIB_RULE_FIND_SADDR
	}

	kernel := kernelActions[r.action]
	m := []byte{
		byte(family(r.to)), byte(r.to.BitLen()), byte(max(r.from.Bits(), 0)),
		0, unix.RT_TABLE_UNSPEC, 0, 0, kernel.action,
	}
	m = binary.NativeEndian.AppendUint32(m, flags)
	m = appendUint32Attribute(m, unix.FRA_PRIORITY, kernel.priority)
	if r.action == actionExit { // No interface is in this group, so the attribute only shows whose rule it is.
		m = appendUint32Attribute(m, unix.FRA_SUPPRESS_IFGROUP, r.table)
		m = appendUint32Attribute(m, unix.FRA_TABLE, r.exitTable)
	} else {
		m = appendUint32Attribute(m, unix.FRA_TABLE, r.table)
	}

	m = appendAttribute(m, unix.FRA_DST, r.to.AsSlice())
	if r.from.IsValid() {
		m = appendAttribute(m, unix.FRA_SRC, r.from.Addr().AsSlice())
	}
	if r.port != 0 {
		port := binary.NativeEndian.AppendUint16(nil, r.port)
		m = appendAttribute(m, unix.FRA_IP_PROTO, []byte{unix.IPPROTO_TCP})
		m = appendAttribute(m, unix.FRA_DPORT_RANGE, append(port, port...))
	}
	if r.sourcePorts != (portRange{}) {
		ports := binary.NativeEndian.AppendUint16(nil, r.sourcePorts.first)
		m = appendAttribute(m, unix.FRA_SPORT_RANGE, binary.NativeEndian.AppendUint16(ports, r.sourcePorts.last))
	}
	if r.action == actionJump {
		m = appendUint32Attribute(m, unix.FRA_GOTO, kernelActions[actionLand].priority)
	}
	if r.mark != 0 {
		m = appendUint32Attribute(m, unix.FRA_FWMARK, r.mark)
		m = appendUint32Attribute(m, unix.FRA_FWMASK, markMask)
	}
	if r.own {
		m = appendAttribute(m, unix.FRA_IIFNAME, []byte("lo\x00"))
	}
	return m
}

// parseSteeringRule is the inverse of message. It reports false for the rule of another program.
func parseSteeringRule(m []byte) (r steeringRule, ok bool) {
	if len(m) < sizeofRuleHeader {
		return r, false
	}

	for action, kernel := range kernelActions {
		if kernel.action == m[7] {
			r.action = ruleAction(action)
			break
		}
	}
	if rulePriority(m) == parkedPriority {
		r.action = actionPark
	}
	r.findsSource = uint32Of(m[8:])&unix.FIB_RULE_FIND_SADDR != 0

	var group uint32
	for kind, value := range attributes(m[sizeofRuleHeader:]) {
		switch kind {
		case unix.FRA_TABLE:
			r.table = uint32Of(value)
		case unix.FRA_DST:
			r.to, _ = netip.AddrFromSlice(value)
		case unix.FRA_SRC:
			from, _ := netip.AddrFromSlice(value)
			r.from = netip.PrefixFrom(from, int(m[2]))
		case unix.FRA_DPORT_RANGE:
			if len(value) >= 2 {
				r.port = binary.NativeEndian.Uint16(value)
			}
		case unix.FRA_SPORT_RANGE:
			if len(value) >= 4 {
				r.sourcePorts = portRange{binary.NativeEndian.Uint16(value), binary.NativeEndian.Uint16(value[2:])}
			}
		case unix.FRA_SUPPRESS_IFGROUP:
			group = uint32Of(value)
		case unix.FRA_FWMARK:
			r.mark = uint32Of(value)
		case unix.FRA_IIFNAME:
			r.own = true
		}
	}

	// The kernel has one action for actionSteer and actionExit, so the group tells them apart.
	if isSteeringTable(group) {
		r.action = actionExit
		r.exitTable = r.table
		r.table = group
	}
	return r, isSteeringTable(r.table) && r.to.IsValid()
}

// isSteeringRule reports whether a rule that package netlink has listed is a steeringRule.
func isSteeringRule(r netlink.Rule) bool {
	return isSteeringTable(uint32(r.Table)) || isSteeringTable(uint32(r.SuppressIfgroup))
}

func (s *routeSocket) addRule(r steeringRule) error {
	err := s.request(unix.RTM_NEWRULE, unix.NLM_F_ACK|unix.NLM_F_CREATE, r.message(), nil)
	if err != nil {
		return fmt.Errorf("adding a policy rule for %v: %w", r.to, err)
	}
	return nil
}

// removeRule deletes a rule, unless it is already gone. The kernel deletes the first rule that has all of its
// selectors, so that may be a narrower one.
func (s *routeSocket) removeRule(r steeringRule) error {
	err := s.request(unix.RTM_DELRULE, unix.NLM_F_ACK, r.message(), nil)
	if err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("removing a policy rule for %v: %w", r.to, err)
	}
	return nil
}

// steeringRules returns the rules that lead to the steering table of any interface.
func (s *routeSocket) steeringRules() ([]steeringRule, error) {
	rules, _, err := s.surveyRules()
	return rules, err
}

// surveyRules is like steeringRules, and also reports whether another rule lies between the priority of the rules that
// steer and parkedPriority.
func (s *routeSocket) surveyRules() (rules []steeringRule, hasRuleBetween bool, err error) {
	for range listAttempts {
		rules = rules[:0]
		hasRuleBetween = false
		err = s.request(unix.RTM_GETRULE, unix.NLM_F_DUMP, make([]byte, sizeofRuleHeader), func(m []byte) {
			if r, ok := parseSteeringRule(m); ok {
				rules = append(rules, r)
			} else if priority := rulePriority(m); SteeringPriority < priority && priority <= parkedPriority {
				hasRuleBetween = true
			}
		})
		if !errors.Is(err, netlink.ErrDumpInterrupted) {
			break
		}
	}
	if err != nil && !errors.Is(err, unix.EOPNOTSUPP) { // A kernel may lack policy routing.
		return nil, false, fmt.Errorf("listing the host's rules: %w", err)
	}
	return rules, hasRuleBetween, nil
}

// rulePriority returns the priority of any program's encoded rule.
func rulePriority(m []byte) uint32 {
	for kind, value := range attributes(m[min(len(m), sizeofRuleHeader):]) {
		if kind == unix.FRA_PRIORITY {
			return uint32Of(value)
		}
	}
	return 0
}
