package kafka

import (
	"encoding/binary"

	"sheaf/parsers"
)

// A Scanner finds Kafka messages in one flow. It buffers at most maxHeader bytes of a header that is split across
// segments.
type Scanner = parsers.Cutter[framer, *framer]

// NewScanner returns a scanner at a message boundary.
func NewScanner(id parsers.ProtocolID) *Scanner {
	return parsers.NewCutter[framer](id, maxHeader, resyncBudget)
}

// A framer implements parsers.Framer for Kafka.
type framer struct {
	parsers.Sized
	side side
	last uint32 // correlation ID of the last message
}

// Begin implements parsers.Framer. A retransmitted message usually has a slightly older correlation ID than the
// last message, so a rescan moves the accepted range back.
func (fr *framer) Begin(rescan bool) {
	if rescan {
		fr.last -= maxAhead / 2
	}
}

// Front implements parsers.Framer.
func (fr *framer) Front(b []byte, whole *parsers.Span) parsers.Outcome {
	var hdr header
	switch parseHeader(b, fr.side, &hdr) {
	case ok:
	case short:
		fr.cut(hdr.name, whole)
		return parsers.NeedMore
	default:
		if fr.side == requests {
			fr.side = unknown // An earlier response may have been mistaken for a request.
		}
		return parsers.Invalid
	}
	fr.side = hdr.side
	fr.last = binary.BigEndian.Uint32(b[hdr.id:])
	whole.Len = hdr.size
	whole.Name = uint8(hdr.name)
	whole.Class = hdr.name.class()
	whole.Body = hdr.body
	topic := hdr.topic.of(b)
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, len(topic))
	if len(topic) > 0 {
		whole.Event = topic
	}
	whole.AddHole(hdr.id, 4, parsers.HoleBig, counterCorrelation, 1)
	if c := hdr.client; c.len > 0 && c.len <= parsers.MaxHoleText {
		whole.AddHole(c.off, c.len, parsers.HoleText, counterClient, 0)
	}
	if at := hdr.session; at > 0 {
		whole.AddHole(at, 4, parsers.HoleBig, counterSession, 0)
		whole.AddHole(at+4, 4, parsers.HoleBig, counterEpoch, 1)
	}
	return parsers.Complete
}

// cut sets a provisional name and class for a message whose header is incomplete.
func (fr *framer) cut(name Name, whole *parsers.Span) {
	switch {
	case name != 0:
	case fr.side == responses:
		name = Response
	default:
		name = Request
	}
	whole.Name = uint8(name)
	whole.Class = name.class()
}

// Resync implements parsers.Framer.
func (fr *framer) Resync(p []byte, begin bool, budget int) (n, left int) {
	n = resync(p, fr.side, fr.last, begin, &budget)
	return n, budget
}
