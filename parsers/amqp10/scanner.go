package amqp10

import "sheaf/parsers"

// A Scanner finds AMQP 1.0 frames in one flow. It remembers the addresses of links, and buffers at most maxHeader
// bytes of a header that is split across segments.
type Scanner = parsers.Cutter[framer, *framer]

// NewScanner returns a scanner at a frame boundary.
func NewScanner(id parsers.ProtocolID) *Scanner {
	return parsers.NewCutter[framer](id, maxHeader, resyncBudget)
}

// A framer implements parsers.Framer for AMQP 1.0.
type framer struct {
	parsers.Sized
	rescanning bool // true while scanning retransmitted bytes, which must not change links
	isClient   bool // true once the sender has logged in with SASL
	links      *links
}

// Begin implements parsers.Framer.
func (fr *framer) Begin(rescan bool) {
	fr.rescanning = rescan
	if !rescan && fr.links != nil {
		fr.links.generation++
	}
}

// Front implements parsers.Framer.
func (fr *framer) Front(b []byte, whole *parsers.Span) parsers.Outcome {
	var hdr header
	bad := parseHeader(b, &hdr)
	if bad == short && hdr.name == 0 {
		hdr.name = Performative
	}
	whole.Name = uint8(hdr.name)
	whole.Class = performatives[hdr.name].class
	switch bad {
	case ok:
	case short:
		return parsers.NeedMore
	default:
		return parsers.Invalid
	}
	whole.Len = hdr.size
	whole.Body = hdr.body
	if hdr.name >= Open {
		addHoles(whole, b, &hdr)
	}
	if hdr.name == SASLInit {
		fr.isClient = true
	}
	if hdr.linked {
		fr.link(b, &hdr, whole)
		return parsers.Complete
	}
	if fr.links != nil && !fr.rescanning {
		switch hdr.name {
		case End:
			fr.links.end(hdr.channel)
		case Open:
			fr.links.close()
		}
	}
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, nil, 0)
	return parsers.Complete
}

// link sets the topic and key of a frame that names a link. The topic is the link's address.
func (fr *framer) link(b []byte, hdr *header, whole *parsers.Span) {
	var topic []byte
	if hdr.name == Attach {
		topic = hdr.address.of(b)
		if !fr.rescanning {
			if fr.links == nil {
				fr.links = &links{generation: 1}
			}
			fr.links.attach(hdr.channel, hdr.handle, topic, fr.otherAddress(b, hdr))
		}
	} else if fr.links != nil {
		generation := fr.links.generation
		if fr.rescanning {
			generation++ // Protect the topic during the next Scan too, when this span may still be in use.
		}
		topic, whole.OtherEvent = fr.links.addresses(hdr.channel, hdr.handle, generation)
		if hdr.name == Detach && !fr.rescanning {
			fr.links.detach(hdr.channel, hdr.handle)
		}
	}
	whole.MayHaveToken = hdr.name == Transfer && mayCarryToken(b, hdr, topic, whole.OtherEvent)
	if len(topic) == 0 {
		topic = nil
		if hdr.handle < maxLinks {
			topic = handleTopics[hdr.handle]
		} else {
			h := hdr.handle
			// No real address starts with 0, so this cannot collide.
			number := [5]byte{0, byte(h >> 24), byte(h >> 16), byte(h >> 8), byte(h)}
			whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, number[:], len(number))
			return
		}
	}
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, len(topic))
	whole.Event = topic
}

// otherAddress returns the Span.OtherEvent for the link that an attach opens. The result may borrow from b.
func (fr *framer) otherAddress(b []byte, hdr *header) []byte {
	// A client without a target names the destination in each message, and its source only names the client.
	isAnonymous := fr.isClient && hdr.lacksTarget
	switch {
	case isAnonymous, hdr.other.len > parsers.MaxKeyEvent:
		return unknownAddress
	case hdr.other.len == 0:
		return nil
	}
	return hdr.other.of(b)
}

// addHoles marks the frame's per-flow fields: the channel, delivery-ids and delivery-tag.
func addHoles(sp *parsers.Span, b []byte, hdr *header) {
	add := func(p extent, kind parsers.HoleKind, counter, step uint8) {
		if p.len > 0 {
			sp.AddHole(p.off, p.len, kind, counter, step)
		}
	}
	if !hdr.sasl {
		sp.AddHole(6, 2, parsers.HoleBig, counterChannel, 0)
	}
	switch hdr.name {
	case Transfer:
		add(hdr.id, parsers.HoleBig, counterDelivery, 1)
		if hdr.tag.len > 0 {
			p, kind, step := tagHole(hdr.tag, hdr.tag.of(b))
			add(p, kind, counterTag, step)
		}
	case Disposition:
		add(hdr.first, parsers.HoleBig, counterAck, 1)
		add(hdr.last, parsers.HoleBig, counterAck, 0) // last usually equals first.
	}
}

// tagHole returns the part of a delivery-tag that varies, its encoding and its expected increment. The sending
// library chooses the format: a decimal number (Qpid Proton for Python), a big-endian number (Qpid JMS, Artemis,
// Azure for Go), a number in host byte order (Qpid Proton for C++), or a unique identifier (Azure).
func tagHole(p extent, tag []byte) (extent, parsers.HoleKind, uint8) {
	switch {
	case parsers.IsDecimal(tag):
		return p, parsers.HoleDecimal, 1
	case len(tag) > 8:
		return p, parsers.HoleText, 0
	case len(tag) >= 4 && tag[0] != 0 && tag[len(tag)-1] == 0:
		p.len = 1 // In a little-endian number, only the first byte usually changes.
	}
	return p, parsers.HoleBig, 1
}

// Resync implements parsers.Framer.
func (fr *framer) Resync(p []byte, begin bool, budget int) (n, left int) {
	n = resync(p, begin, &budget)
	return n, budget
}
