package settings

import (
	"net/netip"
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
