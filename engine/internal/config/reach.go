package config

import (
	"fmt"
	"net/netip"
)

// Reach lists the destinations that a peer may send to.
type Reach struct {
	Local    bool // Local allows the networks behind this gateway.
	Gateway  bool // Gateway allows the gateway's own host.
	Peers    bool // Peers allows the subnets of other peers.
	Prefixes []netip.Prefix
	Services []netip.AddrPort // Services allows single ports, for both TCP and UDP.
}

// ParseReach parses a peer's reach key. A nil list selects the default, which is "local".
func ParseReach(entries []string) (Reach, error) {
	r := Reach{Local: entries == nil}
	keywords := map[string]*bool{"local": &r.Local, "gateway": &r.Gateway, "peers": &r.Peers}
	for _, s := range entries {
		if allowed, ok := keywords[s]; ok {
			*allowed = true
		} else if service, err := netip.ParseAddrPort(s); err == nil && service.Port() != 0 {
			r.Services = append(r.Services, service)
		} else if p, err := parsePrefix(s); err != nil {
			return Reach{}, fmt.Errorf("reach: %q is none of local, gateway, peers, a prefix like 10.2.0.0/24, ADDR:PORT", s)
		} else if p != p.Masked() {
			return Reach{}, fmt.Errorf("reach %v has bits past its length: did you mean %v?", p, p.Masked())
		} else {
			r.Prefixes = append(r.Prefixes, p)
		}
	}
	return r, nil
}
