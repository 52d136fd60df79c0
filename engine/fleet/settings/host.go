package settings

import (
	"net"
	"net/netip"

	"sheaf/engine/host/underlay"
	"sheaf/netstack"
)

// A Host describes the machine of a site. Its networks are empty unless the gateway installs routes on it.
type Host struct {
	HostNetworks
	// HasStack is false in the slim build, which connects to servers from its own address if it has a redirect port.
	HasStack bool
	// Containers lists the networks of the host's own containers.
	Containers []netip.Prefix
	// IsBooting is set if the host may not have its networks yet. The site then takes no new route.
	IsBooting bool

	// accepted lists the hub's routes that the site has accepted earlier, and installed those that the host has now.
	accepted, installed []netip.Prefix
}

// DescribeHost returns a function that describes this machine. Its networks matter only if the gateway
// installs routes.
func DescribeHost(routes bool) func() Host {
	return func() Host {
		host := Host{HasStack: netstack.HasStack}
		if !routes {
			return host
		}

		host.LANs, host.Routers = underlay.LANs()
		host.Containers = underlay.Containers()

		all, _ := net.InterfaceAddrs() // Adding a route checks for the worst conflicts again.
		for _, a := range all {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				host.Addresses = append(host.Addresses, p.Addr())
			}
		}
		return host
	}
}
