package firsthop

import (
	"log/slog"
	"net"
	"net/netip"

	"sheaf/netstack/link"
)

// A Config says what a Router is. The zero value but for Addresses is ready for use.
type Config struct {
	Addresses []netip.Prefix   // the router's own with the length of the guests' prefixes, at most one IPv4 and one IPv6
	MTU       int              // bytes of the guests' IP packets, 1280 (576 without IPv6) to link.MaxMTU; 0 is netstack.DefaultMTU
	DNS       []netip.AddrPort // resolvers that queries to the router go to, the first that answers; none: no DNS
	Between   bool             // guests reach one another
	Log       *slog.Logger     // nil: none
}

// A PortConfig says who the guest behind a port is. Of a family that Addresses leaves out
// it has what it is leased (IPv4) or claims (IPv6).
type PortConfig struct {
	MAC       net.HardwareAddr // nil: that of its first frame, until it is unplugged
	Addresses []netip.Addr     // within the router's prefixes; nobody else's
}

// A PortStatus tells of a port and its guest.
type PortStatus struct {
	Name      string       `json:"name"`
	MAC       string       `json:"mac,omitempty"`       // "" while it is not known
	Addresses []netip.Addr `json:"addresses,omitempty"` // what the guest may send from, beside link-local ones
	Link      link.Status  `json:"link"`
	Counters  Counters     `json:"counters"`
}
