package carryover

import (
	"net/netip"
	"time"
)

// A Grant is what a hub has learnt about one site's devices and one adopted server.
type Grant struct {
	Site   string
	Server netip.AddrPort
	Ways   Ledger
	// Clock is the present reading of the clock that Ways uses.
	Clock time.Duration
}

// A HubWay says where a connection's TLS ends, and why.
type HubWay struct {
	Way     uint8 // Way and Program have the values of package engine/ways.
	Program uint64
	// Reason names the kind of reason, and Why is its text. Both are empty for the cheapest way.
	Reason, Why string
	// HasCopy is set if the hub has presented a copy of the device's certificate.
	HasCopy bool

	// These two let the hub find out when a passing reason has ended. UnknownLeaf is the broker's certificate in DER, if
	// the hub lacks its key.
	Offer       Offer
	UnknownLeaf []byte
}

// An Offer is the part of a device's ClientHello that a hub repeats to the broker.
type Offer struct {
	ServerName  string
	Protocols   []string
	HasTLS13    bool
	WantsStaple bool
}
