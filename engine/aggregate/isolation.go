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

// An Isolation divides flows into domains. The payload of one domain is never compared with
// that of another, so that the size of a frame does not tell whether a guess at it was
// right: domains share no group, template, model of bytes or numbers, or zstd frame. They
// share headers, frames, the room in tables, and what is learned of the shape of traffic:
// how long messages are, and whether they are new, alike or the same within their domain.
//
// A packet without ports is a domain by itself: nobody knows whose a fragment is, or whom
// an ICMP error quotes. The zero value isolates nothing.
type Isolation struct {
	// Flows makes each flow a domain, and a new one with each SYN.
	Flows bool
	// Prefixes, without Flows: flows are of one domain where the longest of these is the
	// same for their sources, and for their destinations. Addresses in none count as one
	// more prefix.
	Prefixes []netip.Prefix
}

// ParseIsolation parses a list of prefixes and addresses, or the one word "flows".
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
		if err != nil || p.Addr().Is4In6() { // no packet has such an address
			return Isolation{}, fmt.Errorf("%q: expected a list of prefixes like 10.1.0.0/24, or flows alone", s)
		}
		iso.Prefixes = append(iso.Prefixes, p)
	}
	return iso, nil
}

func (iso *Isolation) on() bool { return iso.Flows || len(iso.Prefixes) > 0 }

// longest returns the number, from 1, of the longest prefix that has an address; 0 for none.
func (iso *Isolation) longest(a netip.Addr) (n codec.Domain) {
	bits := -1
	for i, p := range iso.Prefixes {
		if p.Bits() > bits && p.Contains(a) {
			n, bits = codec.Domain(i+1), p.Bits()
		}
	}
	return n
}

// domain returns that of a flow's segment with some TCP flags.
func (m *Merger) domain(f *flow, flags uint8) codec.Domain {
	iso := &m.cfg.Isolation
	switch {
	case !iso.on():
	case f.Key.SrcPort|f.Key.DstPort == 0, iso.Flows && (f.domain == 0 || flags&parsers.FlagSYN != 0):
		f.domain = m.newDomain()
	case f.domain == 0:
		f.domain = 1<<63 | iso.longest(f.Key.SrcAddr())<<32 | iso.longest(f.Key.DstAddr())
	}
	return f.domain
}

// newDomain returns a domain that nothing has had, or 0 where nothing is isolated.
func (m *Merger) newDomain() codec.Domain {
	if m.cfg.Isolation.on() {
		m.domains++
	}
	return m.domains
}

// Privacy returns what an end of this configuration asks of its peer.
func (c *Config) Privacy() wire.Privacy {
	return wire.Privacy{Isolate: c.Isolation.on(), Flows: c.Isolation.Flows, Pad: c.Pad}
}

// Grant makes c as strict as a peer asks, so that one end's setting holds for both
// directions. The peer's prefixes are not known: an end without any of its own isolates
// each flow, which keeps apart all that any list does.
func (c *Config) Grant(p wire.Privacy) {
	if p.Flows || p.Isolate && !c.Isolation.on() {
		c.Isolation = Isolation{Flows: true}
	}
	c.Pad = max(c.Pad, p.Pad)
}
