// Package iprule identifies the policy rules (ip-rule(8)) with which a site steers its adopted servers, and those with
// which a gateway pins its peers' subnets to the main table. The gateway installs those rules, and doctor tells them
// from the rules of other programs.

package tun

import "errors"

const (
	// Priority puts the rules before those of VPNs and multi-WAN managers, which would keep the packets. The rules of
	// the direct path have the two neighbouring priorities.
	Priority = 116
	// Tables plus the index of the TUN interface is the number of the rules' table, so a stale table can be recognised.
	Tables = 116 << 24

	// PinMarker identifies the rules of pins. It is the table of a rule that needs none, and otherwise the interface group
	// that the rule suppresses. No interface is in that group.
	PinMarker = 117 << 24
)

// ErrEarlier stands for another program's rule that takes the packets first. It is the subject of each report of such a rule.
var ErrEarlier = errors.New("an ip rule with a priority up to 116")

// IsOwn reports whether a rule's table or suppressed group shows that it steers or pins.
func IsOwn(number uint32) bool { return IsSteeringTable(number) || number == PinMarker }

// IsSteeringTable reports whether a routing table belongs to the steering of any gateway.
func IsSteeringTable(table uint32) bool { return table>>24 == Tables>>24 }
