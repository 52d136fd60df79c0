package peers

import (
	"net/netip"
	"slices"

	"sheaf/engine/config"
)

// SetTunnelNetworks records where tunnel addresses come from: the networks of the gateway's own
// addresses, and the pool of the [enrol] table, which may be nil.
func (set *Set) SetTunnelNetworks(own []netip.Prefix, enrol *config.Enrol) {
	networks := own
	if enrol != nil {
		networks = slices.Concat(own, config.List(enrol.Pool))
	}
	set.tunnelNetworks.Store(&networks)
}

// TunnelAddresses returns those of a peer's allowed prefixes that are single addresses in a tunnel network.
func (set *Set) TunnelAddresses(allowed []netip.Prefix) (addresses []netip.Addr) {
	networks := set.tunnelNetworks.Load()
	if networks == nil {
		return nil
	}
	for _, prefix := range allowed {
		if prefix.IsSingleIP() && slices.ContainsFunc(*networks, prefix.Overlaps) {
			addresses = append(addresses, prefix.Addr())
		}
	}
	return addresses
}
