package doctor

import (
	"cmp"
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"slices"

	"sheaf/internal/core/hubname"
)

// realName exists, and has no subdomains that could match a random label (RFC 2606 section 3).
const realName = "example.com."

const fixPortal = "top up or unblock the SIM, or log in to the network's portal; the gateway then connects by itself"

// findPortal returns the address with which the DNS answers both a real name and one that does not exist, as it does
// for a SIM without credit. Otherwise it returns zero. The real name is the endpoint's if it has one.
func (d *doctor) findPortal(ctx context.Context, endpoint string) netip.Addr {
	host, _, _ := net.SplitHostPort(endpoint)
	if a, _ := netip.ParseAddr(host); host == "" || host == "localhost" || a.IsLoopback() || d.host.lookUp == nil {
		return netip.Addr{}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	known, _ := d.host.lookUp(ctx, "ip", cmp.Or(hubname.Of(endpoint), realName)) // A failure is no sign of a portal.
	if len(known) == 0 {
		return netip.Addr{}
	}
	invented, _ := d.host.lookUp(ctx, "ip", rand.Text()+"."+realName)
	for _, a := range invented {
		if slices.Contains(known, a) {
			return a.Unmap()
		}
	}
	return netip.Addr{}
}
