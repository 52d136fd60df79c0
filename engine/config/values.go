package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/engine/config/tomlvalue"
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

// Prefix is written like 10.2.0.0/24. A bare address is a host prefix. It embeds a netip.Prefix; see
// [tomlvalue.Prefix].
type Prefix = tomlvalue.Prefix

// Prefixes is written as one prefix or a list. See [tomlvalue.Prefixes].
type Prefixes = tomlvalue.Prefixes

func anyContains(p Prefixes, a netip.Addr) bool {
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
