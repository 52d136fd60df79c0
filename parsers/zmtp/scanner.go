package zmtp

import (
	"math"

	"sheaf/parsers"
)

// unknownOffset is the body offset of a message whose body has not been reached yet.
const unknownOffset = math.MaxInt

// A Scanner finds ZMTP messages in one flow. It buffers at most maxHeader bytes of a header that is split across
// segments.
type Scanner = parsers.Cutter[framer, *framer]

// NewScanner returns a scanner at a message boundary.
func NewScanner(id parsers.ProtocolID) *Scanner {
	return parsers.NewCutter[framer](id, maxHeader, resyncBudget)
}

// A framer implements parsers.Framer for ZMTP.
type framer struct {
	parsers.ByValue
	subscriber bool // the sender is a SUB or XSUB socket

	// These fields describe the current message.
	more bool                 // more frames follow the current one
	end  int                  // offset in the message at which the current frame ends
	have uint8                // bytes in head; not 0 while a frame header is incomplete
	head [maxFrameHeader]byte // buffers a split header of any frame after the first
}

// Front implements parsers.Framer.
func (fr *framer) Front(b []byte, whole *parsers.Span) parsers.Outcome {
	var hdr header
	bad := parseHeader(b, fr.subscriber, &hdr)
	switch bad {
	case ok:
	case short:
		if hdr.name == 0 { // Until the name has arrived, the flags distinguish a message from a command.
			hdr.name = Message
			if b[0]&flagCommand != 0 {
				hdr.name = Command
			}
		}
		whole.Name = uint8(hdr.name)
		whole.Class = hdr.name.class()
		return parsers.NeedMore
	default:
		return parsers.Invalid
	}
	whole.Name = uint8(hdr.name)
	whole.Class = hdr.name.class()
	fr.more = hdr.more
	fr.end = hdr.size
	fr.have = 0
	whole.Body = hdr.body
	if hdr.more {
		whole.Body = unknownOffset // The body starts after the next frame's header.
	} else {
		whole.Len = hdr.size
	}
	switch hdr.name {
	case Greeting, Ready, Initiate:
		fr.subscriber = hdr.subscriber
	}
	topic := b[hdr.topic : hdr.topic+min(hdr.topicLen, parsers.MaxKeyEvent)]
	whole.Key = parsers.MessageKey(whole.Protocol, whole.Name, topic, hdr.topicLen)
	if len(topic) == hdr.topicLen && len(topic) > 0 {
		whole.Event = topic
	}
	return parsers.Complete
}

// Rest implements parsers.Framer. It walks the remaining frames of a message.
func (fr *framer) Rest(p []byte, at int, whole *parsers.Span) (n int, v parsers.Outcome) {
	for {
		if fr.have == 0 {
			left := fr.end - at - n
			switch {
			case left > len(p)-n:
				return len(p), parsers.NeedMore
			case !fr.more:
				return n + left, parsers.Complete
			}
			n += left
		}
		// The frame header is usually in one piece, and then needs no copy.
		var h frame
		var bad fault
		took := 0
		if fr.have == 0 {
			h, bad = parseFrame(p[n:])
			took = h.head
		} else {
			took = copy(fr.head[fr.have:], p[n:])
			h, bad = parseFrame(fr.head[:int(fr.have)+took])
			took = h.head - int(fr.have)
		}
		switch bad {
		case ok:
			n += took
			fr.have = 0
			fr.end = at + n + h.size
			fr.more = h.continues(false)
			if whole.Body == unknownOffset && h.flags&flagCommand == 0 {
				whole.Body = at + n
			}
		case short:
			fr.have += uint8(copy(fr.head[fr.have:], p[n:]))
			return len(p), parsers.NeedMore
		default:
			return n, parsers.Invalid
		}
	}
}

// Resync implements parsers.Framer.
func (fr *framer) Resync(p []byte, begin bool, budget int) (n, left int) {
	n = resync(p, fr.subscriber, begin, &budget)
	return n, budget
}
