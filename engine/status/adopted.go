package status

import "net/netip"

// AdoptedServer describes an entry of the adopt key, as the hub sees it.
type AdoptedServer struct {
	Server string `json:"server"` // Server is the entry, as HOST:PORT.
	Sites  int    `json:"sites"`  // Sites counts the sites that have the entry.
	// Addresses lists the addresses that those sites get.
	Addresses []netip.AddrPort `json:"addresses"`
	// OnHost lists the host's own addresses that get packets from the devices' addresses.
	// Its firewall must accept them.
	OnHost []netip.AddrPort `json:"on_host,omitempty"`
	// Connections counts the connections that the hub has relayed.
	Connections uint64 `json:"connections"`
	// TLS is set if the hub has a certificate for the server, and UsesCopy if it cannot read the original.
	TLS      bool `json:"tls,omitempty"`
	UsesCopy bool `json:"uses_copy,omitempty"`
	// TLSAtSites counts the connections whose TLS has ended at their site. TLSAtHub and TLSEncrypted count those whose
	// TLS has ended at the hub or has stayed encrypted. Their keys are the reasons, as clauses that follow "because".
	TLSAtSites   uint64            `json:"tls_at_sites,omitempty"`
	TLSAtHub     map[string]uint64 `json:"tls_at_hub,omitempty"`
	TLSEncrypted map[string]uint64 `json:"tls_encrypted,omitempty"`
	// Faults says why the hub cannot resolve or reach the server.
	Faults []string `json:"faults,omitempty"`
	// ConnectionFault repeats the one that is about a failed connection.
	ConnectionFault string `json:"connection_fault,omitempty"`
	// LimitFault repeats the one that names a limit of the hub, for which it has lately turned a device away.
	LimitFault string `json:"limit_fault,omitempty"`
}
