package status

import (
	"net/netip"
	"time"
)

// A RefusedSubnet belongs to no peer, but has an unreachable route so that its packets do not leave
// the host unencrypted. Peers' subnets inside it keep their packets.
type RefusedSubnet struct {
	Prefix netip.Prefix  `json:"prefix"`
	Reason RefusalReason `json:"reason"`
	// Peer names the peer that had a removed subnet, if that is known.
	Peer string `json:"peer,omitempty"`
	// Until is when a removed subnet will be released.
	Until time.Time `json:"until,omitzero"`
}

// A RefusalReason says why a subnet is refused.
type RefusalReason string

// These are the reasons.
const (
	RefusedRemoved RefusalReason = "removed" // The subnet was in use until recently.
	RefusedPool    RefusalReason = "pool"    // It is the enrolment pool.
	RefusedMap     RefusalReason = "map"     // It is or was the map range of an invitation.
)
