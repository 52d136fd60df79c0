package tun

import "errors"

// These numbers identify the policy rules (ip-rule(8)) with which a site steers its adopted servers, and those with
// which a gateway pins its peers' subnets to the main table. Doctor tells them from the rules of other programs.
const (
	// SteeringPriority puts the rules before those of VPNs and multi-WAN managers, which would keep the packets. The
	// rules of the direct path have the two neighbouring priorities.
	SteeringPriority = 116
	// steeringTables plus the index of the TUN interface is the number of the rules' table, so a stale table can be
	// recognised.
	steeringTables = 116 << 24

	// pinMarker identifies the rules of pins. It is the table of a rule that needs none, and otherwise the interface
	// group that the rule suppresses. No interface is in that group.
	pinMarker = 117 << 24
)

// ErrEarlierRule stands for another program's rule that takes the packets first. It is the subject of each report of
// such a rule.
var ErrEarlierRule = errors.New("an ip rule with a priority up to 116")

// IsOwnRule reports whether a rule's table or suppressed group shows that it steers or pins.
func IsOwnRule(number uint32) bool { return isSteeringTable(number) || number == pinMarker }

// isSteeringTable reports whether a routing table belongs to the steering of any gateway.
func isSteeringTable(table uint32) bool { return table>>24 == steeringTables>>24 }
