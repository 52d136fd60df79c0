package transfer

import (
	"math"
	"slices"
	"time"

	"sheaf/tunnel/internal/congestion"
)

// maxMarkers is how many markers may arrive, while no chunk does, before the path is taken to drop all
// large datagrams.
const maxMarkers = 8

// A marker repeats one byte of a chunk in a datagram of its own when receipts have stopped, like a tail
// loss probe (RFC 8985 section 7). A policer that drops full packets still has room for it. Its receipt
// therefore tells a policer from an outage or a firewall, and shows that the earlier chunks were lost.
// The reader also learns that its lane is held up.
//
// No chunk starts at a marker's offset, so its nonce is unique.
type marker struct {
	state    markerState
	offset   int64
	datagram congestion.SentDatagram
	// These fields describe the time since a chunk last arrived.
	answers int  // answers counts the markers that have arrived.
	missing bool // missing is set if the latest one has not.
}

type markerState uint8

const (
	noMarker markerState = iota
	markerDue
	markerSent
)

// place chooses a byte that has not been a marker yet, in the last chunk that is in flight. It reports
// whether there is one.
func (m *marker) place(chunks []chunk) bool {
	m.state = noMarker
	m.missing = true
	for i := range slices.Backward(chunks) {
		if chunks[i].state != inFlight {
			continue
		}
		if offset, ok := chunks[i].takeSpareByte(); ok {
			m.state = markerDue
			m.offset = offset
			break
		}
	}
	return m.state == markerDue
}

// takeSpareByte returns the offset of a byte that is not the chunk's first, and has not been sent alone yet. The reader
// does not answer a marker whose byte it has.
func (c *chunk) takeSpareByte() (offset int64, ok bool) {
	if int(c.markers) >= min(c.len()-1, math.MaxUint8) {
		return 0, false
	}
	c.markers++
	return c.to - int64(c.markers), true
}

// take returns the marker if it is due, and counts it as sent. It adds nothing to the bytes in flight.
func (m *marker) take(now time.Time, path Path, chunks []chunk) (_ span, ok bool) {
	if m.state != markerDue || len(chunks) == 0 || m.offset < chunks[0].from {
		return span{}, false
	}
	m.state = markerSent
	m.datagram = path.RecordDatagram(now, 0)
	return span{m.offset, m.offset + 1}, true
}

// answeredBy reports whether a receipt is the first to name the marker, and returns its datagram.
func (m *marker) answeredBy(r receipt) (_ congestion.SentDatagram, ok bool) {
	if m.state != markerSent || r.newest != m.offset {
		return m.datagram, false
	}
	m.state = noMarker
	m.missing = false
	m.answers++
	return m.datagram, true
}

func (m *marker) chunkArrived() {
	m.answers = 0
	m.missing = false
}

// suspectsPolicer reports whether a policer explains a timeout, so that the chunks may yet pass.
func (m *marker) suspectsPolicer(p congestion.Path) bool {
	hasEvidence := p.Policed || m.answers > 0
	return hasEvidence && !m.missing && m.answers < maxMarkers
}
