package status

import "time"

// Identities describes the client certificates that a hub presents to a broker for its sites.
type Identities struct {
	// Sites counts the peers that have an identity.
	Sites int `json:"sites"`
	// Expiries lists the 100 of them whose certificates expire first, in that order.
	Expiries []IdentityExpiry `json:"expiries,omitempty"`
	// Faults explains why the gateway cannot use some of the stored identities.
	Faults []string `json:"faults,omitempty"`
}

// IdentityExpiry says when the first of a site's certificates expires.
type IdentityExpiry struct {
	Peer  string    `json:"peer"`
	Until time.Time `json:"until"`
}
