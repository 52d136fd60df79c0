package replay

import (
	"cmp"
	"net/netip"
	"slices"

	"sheaf/parsers"
)

// A GuestReport counts what one guest has sent and received. A guest is a host with one or more
// addresses in Config.Names. The bytes of a frame are divided among its packets by their sizes, so a
// guest's figures depend on the guests with which it shares frames.
type GuestReport struct {
	Name        string  `json:"name"`
	Packets     uint64  `json:"packets"`
	Together    uint64  `json:"together"` // Together counts those that shared a frame with another guest.
	BytesIn     uint64  `json:"bytes_in"` // BytesIn is the size of the IP packets.
	BytesFrames float64 `json:"bytes_frames"`
	BytesWire   float64 `json:"bytes_wire"` // BytesWire includes the transport's overhead.
}

// guests counts the traffic of each guest. A nil *guests counts nothing.
type guests struct {
	names map[netip.Addr]string
	at    map[string]int // at gives each name's index in all.
	all   []GuestReport
}

// newGuests returns the counters for the named guests, or nil if there are none.
func newGuests(names map[netip.Addr]string) *guests {
	if len(names) == 0 {
		return nil
	}
	return &guests{names: names, at: make(map[string]int)}
}

// of returns the indexes of the guests at the ends of a flow. There are at most two.
func (g *guests) of(key *parsers.FlowKey) (ends []int) {
	if g == nil {
		return nil
	}
	for _, a := range [...]netip.Addr{key.SrcAddr(), key.DstAddr()} {
		name, ok := g.names[a]
		if !ok {
			continue
		}
		i, known := g.at[name]
		if !known {
			i = len(g.all)
			g.at[name] = i
			g.all = append(g.all, GuestReport{Name: name})
		}
		if !slices.Contains(ends, i) {
			ends = append(ends, i)
		}
	}
	return ends
}

// count counts the packets of a frame, given its own size and its cost on the link.
func (g *guests) count(l *sentLog, frame, wire int) {
	if g == nil || len(l.bytes) == 0 {
		return
	}
	first := -1
	several := false
	for i := range l.entries {
		for _, guest := range l.entries[i].flow.of.guests {
			if first < 0 {
				first = guest
			}
			several = several || guest != first
		}
	}
	for i := range l.entries {
		e := &l.entries[i]
		share := float64(e.to-e.from) / float64(len(l.bytes))
		for _, guest := range e.flow.of.guests {
			r := &g.all[guest]
			r.Packets++
			r.BytesIn += uint64(e.to - e.from)
			r.BytesFrames += share * float64(frame)
			r.BytesWire += share * float64(wire)
			if several {
				r.Together++
			}
		}
	}
}

// report returns the guests, with the most bytes first.
func (g *guests) report() []GuestReport {
	if g == nil {
		return nil
	}
	all := slices.Clone(g.all)
	for i := range all {
		all[i].BytesFrames = round(all[i].BytesFrames, 2)
		all[i].BytesWire = round(all[i].BytesWire, 2)
	}
	slices.SortFunc(all, func(a, b GuestReport) int {
		return cmp.Or(cmp.Compare(b.BytesIn, a.BytesIn), cmp.Compare(a.Name, b.Name))
	})
	return all
}
