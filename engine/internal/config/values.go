package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pelletier/go-toml/v2"

	"sheaf/tunnel"
)

// A Duration is written like 5ms; 0 means none at all.
type Duration struct {
	time.Duration
	Set bool
}

// UnmarshalText parses a duration.
func (d *Duration) UnmarshalText(b []byte) error {
	v, err := time.ParseDuration(string(b))
	if err != nil && string(b) == "0" {
		err = nil
	}
	switch {
	case err != nil:
		return fmt.Errorf(`%q is no duration: expected a number with its unit, in quotes, like "5ms" or "2s"`, b)
	case v < 0 || v > time.Hour:
		return fmt.Errorf("%q is not between 0 and 1h", b)
	}
	d.Duration, d.Set = v, true
	return nil
}

// or returns the duration, or def where it is not written.
func (d Duration) or(def time.Duration) time.Duration {
	if d.Set {
		return d.Duration
	}
	return def
}

// orOff returns the duration as an aggregate.Config wants it: negative for none.
func (d Duration) orOff() time.Duration {
	if d.Set {
		return orOff(d.Duration)
	}
	return d.Duration
}

// orOff turns "not at all" into what it is where 0 is the default.
func orOff(d time.Duration) time.Duration { return cmp.Or(d, -1) }

// A Prefix is written like 10.2.0.0/24; an address is a prefix of its own.
type Prefix struct{ netip.Prefix }

// UnmarshalText parses a prefix or an address.
func (p *Prefix) UnmarshalText(b []byte) (err error) {
	p.Prefix, err = parsePrefix(string(b))
	return err
}

// Prefixes is a list of them, or a single one.
type Prefixes []Prefix

// UnmarshalTOML takes a string or an array of strings.
func (p *Prefixes) UnmarshalTOML(b []byte) (err error) {
	*p, err = oneOrMore[Prefix](b)
	return err
}

// Fingerprints are those of a peer as they are written: one, or a list of the one that it
// has and its next.
type Fingerprints []string

// UnmarshalTOML takes a string or an array of strings.
func (f *Fingerprints) UnmarshalTOML(b []byte) (err error) {
	if *f, err = oneOrMore[string](b); err != nil {
		return errors.New("expected a text in quotes, or a list of two")
	}
	return nil
}

// Parse returns the fingerprints, or why they are not one or two different ones.
func (f Fingerprints) Parse() (all []tunnel.Fingerprint, err error) {
	if len(f) == 0 || len(f) > 2 {
		return nil, fmt.Errorf(`fingerprint: there are %d: expected what "sheaf keygen" printed there, or two while it changes keys`, len(f))
	}
	for _, text := range f {
		one, err := tunnel.ParseFingerprint(text)
		if err != nil {
			return nil, fmt.Errorf(`fingerprint: %w; copy what "sheaf keygen" printed at the peer`, err)
		}
		if slices.Contains(all, one) {
			return nil, errors.New(`fingerprint: the two are the same: expected what "sheaf keygen --next" printed there as the second`)
		}
		all = append(all, one)
	}
	return all, nil
}

// oneOrMore parses a value of TOML that is a T or an array of them.
func oneOrMore[T any](b []byte) ([]T, error) {
	doc := append([]byte("v = "), b...)
	if b = bytes.TrimSpace(b); len(b) > 0 && b[0] == '[' {
		var list struct{ V []T }
		err := toml.Unmarshal(doc, &list)
		return list.V, plain(err)
	}
	var one struct{ V T }
	err := toml.Unmarshal(doc, &one)
	return []T{one.V}, plain(err)
}

// plain takes the place out of an error about a part of a file: it is not the
// place in the file.
func plain(err error) error {
	var decode *toml.DecodeError
	if errors.As(err, &decode) {
		return errors.New(strings.TrimPrefix(decode.Error(), "toml: "))
	}
	return err
}

// List returns the prefixes as the other packages have them.
func List(p Prefixes) []netip.Prefix {
	out := make([]netip.Prefix, len(p))
	for i := range p {
		out[i] = p[i].Prefix
	}
	return out
}

func parsePrefix(s string) (netip.Prefix, error) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p, nil
	}
	if a, err := netip.ParseAddr(s); err == nil && a.Zone() == "" {
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	return netip.Prefix{}, fmt.Errorf("%q is no prefix like 10.2.0.0/24", s)
}

// compression returns the level that compress = v means, as aggregate.Config
// wants it.
func compression(v any) (int, error) {
	switch n, ok := v.(int64); {
	case v == nil:
		return 0, nil
	case v == "off":
		return -1, nil
	case ok && n >= 1 && n <= 22:
		return int(n), nil
	}
	return 0, fmt.Errorf(`compress = %v: expected "off" or a zstd level from 1 to 22`, v)
}
