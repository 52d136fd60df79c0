package siteidentity

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
)

// maxDevices bounds the list of an identity's devices.
const maxDevices = 256

// Users describes the clients that may use a site's only identity without presenting its certificate. The site's
// gateway is always one of them.
type Users struct {
	// Devices holds the addresses of the other clients, as they are at the site.
	Devices []netip.Prefix `json:"devices,omitempty"`
}

// With returns the users with further devices. If u is nil, all hosts stay users.
func (u *Users) With(devices []netip.Prefix) (*Users, error) {
	if u == nil {
		return nil, nil
	}
	all := slices.Concat(u.Devices, devices)
	slices.SortFunc(all, netip.Prefix.Compare)
	all = slices.Compact(all)
	if len(all) > maxDevices {
		return nil, fmt.Errorf("the identity would have %d devices, and the limit is %d; name their subnet instead",
			len(all), maxDevices)
	}
	for _, p := range all {
		if p != p.Masked() {
			return nil, fmt.Errorf("the device %v has host bits set: did you mean %v or %v?", p, p.Addr(), p.Masked())
		}
	}
	return &Users{Devices: all}, nil
}

// UsersOf returns the users of a site's identities, which all have the same. A further identity gets those too, so that
// a renewal locks no device out. A site's first identity is only for its gateway.
func UsersOf(all []Identity) *Users {
	if len(all) == 0 {
		return new(Users)
	}
	return all[0].Users
}

// SetUsers gives all identities of a site the same users.
func SetUsers(all []Identity, users *Users) {
	for i := range all {
		all[i].Users = users
	}
}

// admit reports whether a client of a site is one of the users. client is the address that the hub sees.
func (u *Users) admit(site *config.Peer, client netip.Addr) bool {
	if u == nil {
		return true
	}
	// An entry of allowed with a single address is the gateway's tunnel address, or a host that the operator has named.
	isListed := slices.ContainsFunc(site.Allowed, func(p config.Prefix) bool {
		return p.IsSingleIP() && p.Addr() == client
	})
	atSite := addressAtSite(site, client)
	return isListed || slices.ContainsFunc(u.Devices, func(p netip.Prefix) bool { return p.Contains(atSite) })
}

// addressAtSite undoes the translation of a site's map.
func addressAtSite(site *config.Peer, client netip.Addr) netip.Addr {
	m, _ := config.PeerMap(site) // This was validated earlier.
	if m == nil {
		return client
	}
	return m.Remote(client)
}
