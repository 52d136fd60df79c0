package status

import (
	"net/netip"
	"time"
)

// Steering says which path a site's connections to an adopted server take.
type Steering struct {
	Server netip.AddrPort `json:"server"`
	// Tunnel is true if new connections use the tunnel, and false if they use their direct path. Since is when that
	// last changed.
	Tunnel bool      `json:"tunnel"`
	Since  time.Time `json:"since"`
	// From lists the subnets whose connections the site steers while the tunnel works.
	From []netip.Prefix `json:"from,omitempty"`
	// Why explains the direct path, or why From lacks one of the site's subnets.
	Why string `json:"why,omitempty"`
	// Problem is true if the reason is something other than an outage, and needs the operator's attention.
	Problem bool `json:"problem,omitempty"`
	// Overridden is true if another program's policy rule takes some of the packets before the site's rules do.
	Overridden bool `json:"overridden,omitempty"`
	// Return is when the connections, or those of a subnet that From lacks, will return to the
	// tunnel if it stays up, or zero.
	Return time.Time `json:"return,omitzero"`
	// Direct counts the devices that are on the direct path, and DirectWhy is the latest reason.
	Direct    int    `json:"direct,omitempty"`
	DirectWhy string `json:"direct_why,omitempty"`
	// NeedsTLS is true if the server has a private address, and only connections with TLS may take the direct path.
	NeedsTLS bool `json:"needs_tls,omitempty"`
	// DirectLimit says how the host's firewall or its marks limit the direct path of a device that has needed it.
	DirectLimit string `json:"direct_limit,omitempty"`
	// LockedOut lists the devices that have lately failed on both paths.
	LockedOut []LockedOutDevice `json:"locked_out,omitempty"`
}

// LockedOutDevice is a device for which no way to an adopted server works.
type LockedOutDevice struct {
	Address netip.Addr `json:"address"`
	// IsInHandshake is set if its TLS handshakes fail, and not its logins.
	IsInHandshake bool `json:"in_handshake,omitempty"`
}

// Paths is what a site has told its hub about the paths to the adopted servers. A site that keeps changing reports
// once a minute. The texts come from the site, and are printable.
type Paths struct {
	// Direct counts the devices that are on the direct path, and DirectWhy is the site's reason. The count leaves out
	// the servers and subnets that the site declines or cannot adopt, which [Settings] reports.
	Direct    int    `json:"direct"`
	DirectWhy string `json:"direct_why,omitempty"`
	// FirewallFault says why the site's gateway cannot read its firewall, which may therefore block the devices.
	FirewallFault string `json:"firewall_fault,omitempty"`
}
