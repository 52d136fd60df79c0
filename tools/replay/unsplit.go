package replay

import (
	"cmp"
	"maps"
	"slices"

	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// recognisedShare is the inverse of the least share of a port's bytes that shows its protocol. The keepalives of an idle
// connection are too short to be recognised, and a few packets of any traffic can match by chance.
const recognisedShare = 50

// An unsplitPort counts the bytes of a server's TCP port that split mode leaves to packet mode.
type unsplitPort struct {
	bytes      uint64
	recognised map[parsers.ProtocolID]uint64
}

// unsplitPorts has such ports by their number.
type unsplitPorts map[uint16]*unsplitPort

// add counts a packet of a flow in which the codec has found the given protocol.
func (all unsplitPorts) add(port uint16, protocol parsers.ProtocolID, size int) {
	p := all[port]
	if p == nil {
		p = new(unsplitPort)
		all[port] = p
	}
	p.bytes += uint64(size)
	if protocol == parsers.Opaque {
		return
	}

	if p.recognised == nil {
		p.recognised = make(map[parsers.ProtocolID]uint64)
	}
	p.recognised[protocol] += uint64(size)
}

// protocol returns the protocol that the port's traffic shows, or Opaque.
func (p *unsplitPort) protocol() parsers.ProtocolID {
	found := parsers.Opaque
	for _, id := range slices.Sorted(maps.Keys(p.recognised)) {
		if p.recognised[id] > max(p.recognised[found], p.bytes/recognisedShare) {
			found = id
		}
	}
	return found
}

// report sets the Unsplit and UnsplitPorts of a Report.
func (all unsplitPorts) report(registry *parsers.Registry, r *Report) {
	for _, port := range slices.Sorted(maps.Keys(all)) {
		odd := OddPort{Proto: ip.TCP, Port: port, Bytes: all[port].bytes}
		if odd.Bytes > r.Unsplit.Bytes {
			r.Unsplit = odd
		}
		if id := all[port].protocol(); id != parsers.Opaque {
			r.UnsplitPorts = append(r.UnsplitPorts, UnsplitPort{odd, registry.Name(id)})
		}
	}
	slices.SortStableFunc(r.UnsplitPorts, func(a, b UnsplitPort) int { return cmp.Compare(b.Bytes, a.Bytes) })
}
