// Package iprule identifies the policy rules (ip-rule(8)) with which a site steers its adopted servers. The gateway
// installs those rules, and doctor tells them from the rules of other programs.
package iprule

import "errors"

const (
	// Priority puts the rules before those of VPNs and multi-WAN managers, which would keep the packets. The rules of
	// the direct path have the two neighbouring priorities.
	Priority = 116
	// Tables plus the index of the TUN interface is the number of the rules' table, so a stale table can be recognised.
	Tables = 116 << 24
)

// ErrEarlier stands for another program's rule that takes the packets first. It is the subject of each report of such a rule.
var ErrEarlier = errors.New("an ip rule with a priority up to 116")

// IsSteeringTable reports whether a routing table belongs to the steering of any gateway.
func IsSteeringTable(table uint32) bool { return table>>24 == Tables>>24 }
