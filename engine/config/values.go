package config

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"

	"sheaf/internal/base/quantity"
)

// Duration is written like "5ms". Set distinguishes an explicit zero from an absent key. A struct literal
// needs it only for that zero.
type Duration struct {
	time.Duration
	Set bool
}

// maxDuration is the longest duration in a file.
const maxDuration = time.Hour

// UnmarshalText parses a duration of up to one hour.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := quantity.ParseDuration(string(b))
	if err := cmp.Or(err, checkDuration(v, string(b))); err != nil {
		return err
	}
	d.Duration = v
	d.Set = true
	return nil
}

// checkDuration checks the range of a duration that was written as text.
func checkDuration(d time.Duration, text string) error {
	if d < 0 || d > maxDuration {
		return fmt.Errorf("%q is not between 0 and 1h", text)
	}
	return nil
}

// or returns the duration, or def if it is not set.
func (d Duration) or(def time.Duration) time.Duration {
	if d.Set {
		return d.Duration
	}
	return def
}

// orOff converts the duration for an API in which zero is the default and a negative value is off.
func (d Duration) orOff() time.Duration {
	if d.Set {
		return orOff(d.Duration)
	}
	return d.Duration
}

// orOff turns zero into the negative value that means off.
func orOff(d time.Duration) time.Duration { return cmp.Or(d, -1) }

// Prefix is written like 10.2.0.0/24. A bare address is a host prefix.
type Prefix struct{ netip.Prefix }

// UnmarshalText parses a prefix or an address.
func (p *Prefix) UnmarshalText(b []byte) (err error) {
	p.Prefix, err = parsePrefix(strings.TrimSpace(string(b)))
	return err
}

func parsePrefix(s string) (netip.Prefix, error) {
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
	*p, err = oneOrMore[Prefix](b)
	return err
}

func (p Prefixes) contains(a netip.Addr) bool {
	return slices.ContainsFunc(p, func(p Prefix) bool { return p.Contains(a) })
}

// List converts prefixes to their standard type.
//
// Only sheaf itself needs this.
func List(p Prefixes) []netip.Prefix {
	out := make([]netip.Prefix, len(p))
	for i := range p {
		out[i] = p[i].Prefix
	}
	return out
}

// JoinPrefixes formats prefixes with a separator between them.
//
// Only sheaf itself needs this.
func JoinPrefixes(all []netip.Prefix, separator string) string {
	var text []string
	for _, p := range all {
		text = append(text, p.String())
	}
	return strings.Join(text, separator)
}

// oneOrMore parses a TOML value that is a T or an array of T.
func oneOrMore[T any](b []byte) ([]T, error) {
	doc := append([]byte("v = "), b...)
	b = bytes.TrimSpace(b)
	if len(b) > 0 && b[0] == '[' {
		var list struct{ V []T }
		err := toml.Unmarshal(doc, &list)
		return list.V, withoutPosition(err)
	}
	var one struct{ V T }
	err := toml.Unmarshal(doc, &one)
	return []T{one.V}, withoutPosition(err)
}
