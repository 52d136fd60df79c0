package tomlvalue

import (
	"fmt"
	"net/netip"
	"strings"
)

// Prefix is written like 10.2.0.0/24. A bare address is a host prefix.
type Prefix struct{ netip.Prefix }

// UnmarshalText parses a prefix or an address.
func (p *Prefix) UnmarshalText(b []byte) (err error) {
	p.Prefix, err = ParsePrefix(strings.TrimSpace(string(b)))
	return err
}

// ParsePrefix parses a prefix, or an address as a host prefix.
func ParsePrefix(s string) (netip.Prefix, error) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p, nil
	}
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	return netip.Prefix{}, fmt.Errorf("%q is not a prefix like 10.2.0.0/24", s)
}

// Prefixes is written as one prefix or a list.
type Prefixes []Prefix

// UnmarshalTOML accepts a string or an array of strings.
func (p *Prefixes) UnmarshalTOML(b []byte) (err error) {
	*p, err = OneOrMore[Prefix](b)
	return err
}
