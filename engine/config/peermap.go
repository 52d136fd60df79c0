package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"sheaf/engine/config/tomlvalue"
	"sheaf/engine/packet/prefixmap"
	"sheaf/internal/base/cidr"
)

// PeerMap parses a peer's map key. It returns nil if the peer has none.
//
// Only sheaf itself needs this.
func PeerMap(p *Peer) (*prefixmap.Map, error) {
	if len(p.Map) == 0 {
		return nil, nil
	}
	m := new(prefixmap.Map)
	for _, remote := range slices.Sorted(maps.Keys(p.Map)) {
		if err := addMapping(m, p, remote); err != nil {
			return nil, fmt.Errorf("map: %q = %q: %w", remote, p.Map[remote], err)
		}
	}
	return m, nil
}

// addMapping is no method, because every package that uses a Peer would then compile the map's generic code.
func addMapping(m *prefixmap.Map, p *Peer, key string) error {
	remote, remoteErr := tomlvalue.ParsePrefix(key)
	local, localErr := tomlvalue.ParsePrefix(p.Map[key])
	if err := cmp.Or(remoteErr, localErr); err != nil {
		return err
	}
	if err := m.Add(remote, local); err != nil {
		return err
	}
	if !p.allows(local) {
		return fmt.Errorf("%v is not in allowed: write the subnet at the site on the left, and list the prefix on the right in allowed",
			local)
	}
	return nil
}

// allows reports whether one of the peer's subnets contains all of inner.
func (p *Peer) allows(inner netip.Prefix) bool {
	return slices.ContainsFunc(p.Allowed, func(a Prefix) bool { return cidr.Covers(a.Prefix, inner) })
}
