package status

import (
	"net/netip"

	"sheaf/netstack/stats"
)

// Guests describes the virtual machines of the [vm] table.
type Guests struct {
	Networks []netip.Prefix `json:"networks"`
	// Ports is sorted by name.
	Ports []Port `json:"ports"`
	// Faults lists problems with the port directory and its files.
	Faults []string `json:"faults,omitempty"`
	// Spoofed counts packets from elsewhere that had a guest's source address.
	Spoofed uint64 `json:"spoofed"`
}

// Port describes a guest's port. Its counters include earlier ports of the same name.
type Port struct {
	Name string `json:"name"`
	At   string `json:"at"`
	Kind string `json:"kind"`
	Dial bool   `json:"dial,omitempty"`
	// User is the hypervisor's user, if the port names one.
	User string `json:"user,omitempty"`
	// From is "configuration", "directory" or "command".
	From string `json:"from"`
	// MAC is empty until the address is known.
	MAC string `json:"mac,omitempty"`
	// Addresses lists the source addresses that the guest may use.
	Addresses []netip.Addr   `json:"addresses,omitempty"`
	CID       uint32         `json:"cid,omitempty"`
	Link      stats.Link     `json:"link"`
	Counters  stats.FirstHop `json:"counters"`
	// RecentLosses lists the labels of [Port.Losses] whose count has grown within [Recent].
	RecentLosses []string `json:"recent_losses,omitempty"`
	// Refusal says which address the guest was last denied, and why. It is empty once that no longer matters.
	Refusal string `json:"refusal,omitempty"`
	// Vsock is nil unless this is a vsock port.
	Vsock *stats.Vsock `json:"vsock,omitempty"`
}

// Names returns the names of guests by their addresses.
func (s *Guests) Names() map[netip.Addr]string {
	names := make(map[netip.Addr]string)
	if s == nil {
		return names
	}
	for _, p := range s.Ports {
		for _, a := range p.Addresses {
			names[a] = p.Name
		}
	}
	return names
}

// Losses returns the counts of dropped frames, packets and vsock streams by metric label.
func (p *Port) Losses() map[string]uint64 {
	if v := p.Vsock; v != nil {
		return map[string]uint64{
			"invalid":   p.Link.Invalid,
			"refused":   v.Refused,
			"violation": v.Violations,
			"overdue":   v.Overdue,
		}
	}
	c := &p.Counters
	return map[string]uint64{
		"no guest": p.Link.Dropped, "no frame": p.Link.Invalid, "queue full": c.Dropped,
		"spoofed MAC": c.Spoofed.MAC, "spoofed IPv4": c.Spoofed.IPv4, "spoofed IPv6": c.Spoofed.IPv6,
		"spoofed ARP": c.Spoofed.ARP, "spoofed NDP": c.Spoofed.NDP, "spoofed DHCP": c.Spoofed.DHCP,
		"malformed": c.Malformed, "VLAN": c.VLAN, "foreign": c.Foreign, LossGroup: c.Group, LossLocal: c.Local,
		"isolated": c.Isolated, "too big": c.TooBig, "unserved": c.Unserved, "unresolved": c.Unresolved,
	}
}

// These losses are normal for a healthy guest: multicast without a listener, and link-local traffic.
const (
	LossGroup = "group"
	LossLocal = "local"
)

// Spoofed returns how many frames and packets had a source address that is not the guest's.
func (p *Port) Spoofed() uint64 {
	s := &p.Counters.Spoofed
	return s.MAC + s.IPv4 + s.IPv6 + s.ARP + s.NDP + s.DHCP
}
