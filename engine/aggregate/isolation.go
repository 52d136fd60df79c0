package aggregate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/wire"
	"sheaf/parsers"
)

// An Isolation divides flows into domains whose payloads are never compared, so that the size of a frame cannot
// confirm a guess at another domain's content. Domains share no group, template, payload model or zstd frame. They
// do share headers, frames, table space, and statistics about the shape of traffic: message lengths, and whether a
// message is new, similar or repeated within its domain.
//
// A packet without ports gets a domain of its own, because the flow of a fragment, or of the packet quoted in an
// ICMP error, is unknown. The zero value isolates nothing.
type Isolation struct {
	// Flows gives each flow its own domain, and a new one after each SYN.
	Flows bool
	// Prefixes applies if Flows is not set. Two flows share a domain if their sources have the same longest
	// matching prefix, and their destinations do too. Addresses without a match count as one more prefix.
	Prefixes []netip.Prefix
}

// ParseIsolation parses a list of prefixes and addresses, or the single word "flows".
func ParseIsolation(list []string) (Isolation, error) {
	if slices.Equal(list, []string{"flows"}) {
		return Isolation{Flows: true}, nil
	}

	var iso Isolation
	for _, s := range list {
		s = strings.TrimSpace(s)
		p, err := netip.ParsePrefix(s)
		if a, notOne := netip.ParseAddr(s); notOne == nil {
			p, err = a.Prefix(a.BitLen())
		}
		if err != nil || p.Addr().Is4In6() { // No packet has an IPv4-mapped address.
			return Isolation{}, fmt.Errorf("%q: expected a list of prefixes like 10.1.0.0/24, or flows alone", s)
		}
		iso.Prefixes = append(iso.Prefixes, p)
	}
	return iso, nil
}

func (iso *Isolation) on() bool { return iso.Flows || len(iso.Prefixes) > 0 }

// longest returns the position, counted from 1, of the longest prefix that contains a. It returns 0 if none does.
func (iso *Isolation) longest(a netip.Addr) (n codec.Domain) {
	bits := -1
	for i, p := range iso.Prefixes {
		if p.Bits() > bits && p.Contains(a) {
			n = codec.Domain(i + 1)
			bits = p.Bits()
		}
	}
	return n
}

// domain returns the domain of a flow's segment with the given TCP flags.
func (m *Merger) domain(f *flow, flags uint8) codec.Domain {
	iso := &m.cfg.Isolation
	switch {
	case !iso.on():
	case f.Key.SrcPort|f.Key.DstPort == 0, iso.Flows && (f.domain == 0 || flags&parsers.FlagSYN != 0):
		f.domain = m.newDomain()
	case f.domain == 0:
		// The top bit keeps these domains apart from those that newDomain counts.
		f.domain = 1<<63 | iso.longest(f.Key.SrcAddr())<<32 | iso.longest(f.Key.DstAddr())
	}
	return f.domain
}

// newDomain returns an unused domain, or 0 if isolation is off.
func (m *Merger) newDomain() codec.Domain {
	if m.cfg.Isolation.on() {
		m.domains++
	}
	return m.domains
}

// Privacy returns the isolation and padding that this configuration requests from the peer.
func (c *Config) Privacy() wire.Privacy {
	return wire.Privacy{Isolate: c.Isolation.on(), Flows: c.Isolation.Flows, Pad: c.Pad}
}

// Grant makes c as strict as the peer requests, so that one end's setting protects both directions. The peer's
// prefixes are unknown. An end without prefixes of its own therefore isolates every flow, which is at least as
// strict as any list.
func (c *Config) Grant(p wire.Privacy) {
	if p.Flows || (p.Isolate && !c.Isolation.on()) {
		c.Isolation = Isolation{Flows: true}
	}
	c.Pad = max(c.Pad, p.Pad)
}
