package config

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"

	"sheaf/engine/config/tomlvalue"
)

// VM is the [vm] table, for virtual machines on this host whose NICs or vsock devices connect to
// the gateway.
type VM struct {
	Address   Prefixes  `toml:"address"` // Address is the gateway's address in each guest network.
	MTU       int       `toml:"mtu"`
	DNS       Resolvers `toml:"dns"`
	Directory string    `toml:"directory"` // Directory holds one NAME.toml for each additional port.
	Between   bool      `toml:"between"`   // Between lets guests reach each other.
	Host      bool      `toml:"host"`      // Host lets guests and this host reach each other.
	Ports     []VMPort  `toml:"port"`
	Routed    bool      `toml:"routed"` // Routed extends Host to the networks to which this host forwards packets.
}

// These are the longest prefixes that leave room for a guest besides the gateway, the IPv4 network
// and broadcast addresses, and the IPv6 subnet-router anycast address (RFC 4291 section 2.6.1).
const (
	maxBits4 = 30
	maxBits6 = 126
)

// resolve resolves relative paths against dir.
func (v *VM) resolve(dir string) {
	if v.Directory != "" && !filepath.IsAbs(v.Directory) {
		v.Directory = filepath.Join(dir, v.Directory)
	}
	for i := range v.Ports {
		resolvePort(&v.Ports[i], dir)
	}
}

// checkVM validates the [vm] table, if there is one, and its ports.
func (c *Config) checkVM() error {
	v := c.VM
	if v == nil {
		return nil
	}
	if err := v.check(); err != nil {
		return fmt.Errorf("[vm]: %w", err)
	}
	if err := c.checkGuestNetworks(); err != nil {
		return err
	}
	taken := NewPortSet(c)
	for i := range v.Ports {
		p := &v.Ports[i]
		if p.Name == "" {
			return fmt.Errorf("[[vm.port]] %d: name is missing: choose any name to identify the guest in status and logs", i+1)
		}
		if err := taken.Add(p); err != nil {
			return fmt.Errorf("[[vm.port]] %q: %w", p.Name, err)
		}
	}
	return nil
}

// checkGuestNetworks checks that nothing else uses the guest networks.
func (c *Config) checkGuestNetworks() error {
	v := c.VM
	if c.TUN != nil {
		for _, a := range c.TUN.Address {
			for _, n := range GuestNetworks(v) {
				if n.Overlaps(a.Masked()) {
					return fmt.Errorf(
						"[vm]: the guest network %v overlaps the [tun] address %v: give the guests a separate subnet",
						n, a.Prefix)
				}
			}
		}
	}
	for _, a := range c.Address {
		if IsGuestAddr(v, a.Addr()) {
			return fmt.Errorf("address %v is inside the guest network of [vm]: [[forward]] needs an address outside it",
				a.Addr())
		}
	}
	if c.Terminate != nil {
		for _, p := range c.Terminate.Prefixes {
			if err := CheckOutsideGuests(v, p.Prefix); err != nil {
				return fmt.Errorf("[terminate]: prefixes: %w", err)
			}
		}
	}
	return nil
}

// check validates the table without its ports.
func (v *VM) check() error {
	if len(v.Address) == 0 {
		return errors.New("address is missing: set the gateway's address in the guest network, for example 10.1.0.1/24")
	}
	if v.Routed && !v.Host {
		return errors.New("routed = true needs host = true, because the host forwards the guests' packets")
	}
	var seen [2]bool
	for _, a := range v.Address {
		family := 0
		bits := maxBits4
		if a.Addr().Is6() {
			family = 1
			bits = maxBits6
		}
		switch {
		case a.Addr().Is4In6() || !a.Addr().IsGlobalUnicast():
			return fmt.Errorf("address %v: expected a unicast host address, for example 10.1.0.1/24", a.Prefix)
		case a.Bits() > bits:
			return fmt.Errorf(
				"address %v leaves no room for guests: add the prefix length of their network, for example 10.1.0.1/24 or fd01::1/64",
				a.Prefix)
		case isReserved(a.Prefix, a.Addr()):
			return fmt.Errorf(
				"address %v is a network or broadcast address: the gateway needs a host address, for example %v",
				a.Prefix, a.Masked().Addr().Next())
		case seen[family]:
			return fmt.Errorf("address %v: at most one IPv4 and one IPv6 address are allowed", a.Prefix)
		}
		seen[family] = true
	}
	least := minMTU
	if seen[1] {
		least = minMTU6
	}
	if v.MTU != 0 && (v.MTU < least || v.MTU > maxMTU) {
		return fmt.Errorf("mtu = %d is not between %d and %d", v.MTU, least, maxMTU)
	}
	return nil
}

// isReserved reports whether a is the network address or the IPv4 broadcast address.
func isReserved(network netip.Prefix, a netip.Addr) bool {
	if a == network.Masked().Addr() {
		return true
	}
	if !a.Is4() {
		return false
	}
	b := a.As4()
	for i := network.Bits(); i < a.BitLen(); i++ {
		if b[i/8]&(0x80>>(i%8)) == 0 {
			return false
		}
	}
	return true
}

// GuestNetworks returns the prefixes of the guest networks.
//
// Only sheaf itself needs this.
func GuestNetworks(v *VM) []netip.Prefix {
	var all []netip.Prefix
	for _, a := range v.Address {
		all = append(all, a.Masked())
	}
	return all
}

// IsGuestAddr reports whether a is in a guest network.
//
// Only sheaf itself needs this.
func IsGuestAddr(v *VM, a netip.Addr) bool {
	return anyContains(v.Address, a)
}

// CheckOutsideGuests returns an error if p is inside a guest network. A prefix that encloses one
// is accepted, because the longest match wins.
//
// Only sheaf itself needs this.
func CheckOutsideGuests(v *VM, p netip.Prefix) error {
	for _, n := range GuestNetworks(v) {
		if n.Overlaps(p) && p.Bits() >= n.Bits() {
			return fmt.Errorf("%v is inside the guest network %v of [vm]: choose a prefix outside it", p, n)
		}
	}
	return nil
}

// Resolvers is written as one DNS server or a list.
type Resolvers []netip.AddrPort

const portDNS = 53

// UnmarshalTOML accepts a string or an array of strings, each ADDR or ADDR:PORT.
func (r *Resolvers) UnmarshalTOML(b []byte) error {
	list, err := tomlvalue.OneOrMore[string](b)
	if err != nil {
		return err
	}
	for _, s := range list {
		a, _ := netip.ParseAddrPort(s) // After an error, the check refuses the zero value.
		if addr, err := netip.ParseAddr(s); err == nil {
			a = netip.AddrPortFrom(addr, portDNS)
		}
		if err := checkResolver(a, s); err != nil {
			return err
		}
		*r = append(*r, standardResolver(a))
	}
	return nil
}

// checkResolver validates a resolver's address that was written as text.
func checkResolver(a netip.AddrPort, text string) error {
	if !a.IsValid() || a.Port() == 0 || a.Addr().IsUnspecified() {
		return fmt.Errorf("%q is not a resolver address like 192.0.2.53 or 192.0.2.53:5353", text)
	}
	return nil
}

// standardResolver writes an IPv4 address as such, and adds the default port if there is none.
func standardResolver(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(a.Addr().Unmap(), cmp.Or(a.Port(), portDNS))
}
