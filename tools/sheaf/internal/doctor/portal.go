package doctor

import (
	"cmp"
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"slices"

	"sheaf/engine/health"
	"sheaf/engine/status"
	"sheaf/internal/base/cidr"
)

// realName exists, and has no subdomains that could match a random label (RFC 2606 section 3).
const realName = "example.com."

// unprovenCauses lists the causes of an outage that do not show that the peer itself has answered.
var unprovenCauses = []status.Cause{"", status.CauseClosed, status.CauseRoute, status.CauseKey, status.CauseProtocol}

// fixForPortal returns the fix for an outage if a portal seems to answer in the DNS's place.
func (d *doctor) fixForPortal(ctx context.Context, endpoint string, why status.Cause) remedy {
	if !slices.Contains(unprovenCauses, why) {
		return remedy{}
	}
	portal := d.findPortal(ctx, endpoint)
	fix := fixf("the DNS answers every name with %v, as a portal does: top up or unblock the SIM, or log in to the network's portal",
		portal)
	switch {
	case !portal.IsValid(), cidr.IsPublic(portal) && health.EndpointName(endpoint) == "":
		return remedy{}
	case cidr.IsPublic(portal): // A network that permits only the peer may answer in the same way.
		return fixf("%s; if that is the peer's own address, %s", fix, d.fixForCause(endpoint, why))
	}
	return fix
}

// findPortal returns the address with which the DNS answers both a real name and one that does not exist, as it does
// for a SIM without credit. Otherwise it returns zero. The real name is the endpoint's if it has one.
func (d *doctor) findPortal(ctx context.Context, endpoint string) netip.Addr {
	host, _, _ := net.SplitHostPort(endpoint)
	if a, _ := netip.ParseAddr(host); host == "" || host == "localhost" || a.IsLoopback() || d.host.lookUp == nil {
		return netip.Addr{}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	known, _ := d.host.lookUp(ctx, "ip", cmp.Or(health.EndpointName(endpoint), realName)) // A failure is no sign of a portal.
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
