package parsers

import (
	"bytes"
	"math"
	"unsafe"
)

// An Outcome is the result of a Framer's attempt to parse some bytes.
type Outcome uint8

const (
	Complete Outcome = iota // The header or message is complete.
	NeedMore                // More bytes are needed to decide.
	Invalid                 // The bytes are not a valid message.
)

// A Framer is the protocol-specific part of a Cutter: it finds where messages begin and end, and identifies them.
// Each flow has its own Framer, which may keep state.
type Framer interface {
	// Begin is called before each segment is scanned. rescan is true for retransmitted bytes. After a rescan the
	// Cutter restores the Framer's previous value, so during one the Framer must not change anything that it
	// reaches through a pointer.
	Begin(rescan bool)
	// Front parses the header of the message at the start of b, including the fields that give its topic. It fills
	// in whole as if the message were in one segment. On entry, only whole.Protocol is set.
	//
	// whole.Len must be the message's size, or 0 if that is not known yet. If b is at least that long, Front must
	// also check the end of the message, because Rest is not called. whole.Event may borrow from b.
	//
	// With NeedMore, only Name and Class are used, and they may be provisional. Front must not return NeedMore
	// once b has the maxHeader bytes that were passed to NewCutter. b is borrowed until Front returns.
	Front(b []byte, whole *Span) Outcome
	// Rest continues a message for which Front returned Complete. p starts at offset at of the message. n is the
	// number of bytes of p that belong to the message: all of them with NeedMore, those up to its end with
	// Complete, and those before the error with Invalid. Rest may set whole.Body if Front could not.
	Rest(p []byte, at int, whole *Span) (n int, v Outcome)
	// Resync finds the next message after a loss. It returns the offset of the first message boundary in p, or
	// len(p) if there is none. begin is true if p starts a segment. budget limits how many candidate messages it
	// may examine, and left is the unused part of the budget.
	Resync(p []byte, begin bool, budget int) (n, left int)
}

// ByValue provides an empty Begin method. Embed it in a Framer that keeps no state behind pointers.
type ByValue struct{}

// Begin implements Framer.
func (ByValue) Begin(bool) {}

// Sized provides the Rest method. Embed it in a Framer whose Front always finds the size of the message.
type Sized struct{}

// Rest implements Framer.
func (Sized) Rest(p []byte, at int, whole *Span) (n int, v Outcome) {
	if left := whole.Len - at; left <= len(p) {
		return left, Complete
	}
	return len(p), NeedMore
}

// A Cutter is a Scanner that splits a TCP flow into messages with a Framer of type F, wherever the segment
// boundaries fall. If a message's header is split across segments, the Cutter buffers at most maxHeader bytes of
// it.
type Cutter[F any, P framerOf[F]] struct {
	Framer F
	cutter
}

// framerOf requires that *F implements Framer.
type framerOf[F any] interface {
	*F
	Framer
}

// NewCutter returns a Cutter that starts at a message boundary, with a zero Framer. maxHeader is the longest
// prefix of a message that Framer.Front needs. budget is what each Scan may spend in Framer.Resync.
func NewCutter[F any, P framerOf[F]](id ProtocolID, maxHeader, budget uint16) *Cutter[F, P] {
	return &Cutter[F, P]{protocol: id, maxHeader: maxHeader, budget: budget}
}

// Lost implements Scanner.
func (c *Cutter[F, P]) Lost() { c.state = lost }

// Held returns the bytes that the buffers of the Cutter and its Framer occupy.
func (c *Cutter[F, P]) Held() (n int) {
	if m := c.cut; m != nil {
		n = int(unsafe.Sizeof(*m)) + cap(m.carry) + cap(m.topic)
	}
	if h, ok := any(P(&c.Framer)).(holder); ok {
		n += h.Held()
	}
	return n
}

// Scan implements Scanner.
func (c *Cutter[F, P]) Scan(dst []Span, payload []byte) []Span {
	fr := P(&c.Framer)
	fr.Begin(false)
	return c.scan(fr, dst, payload)
}

// Rescan implements Scanner.
func (c *Cutter[F, P]) Rescan(dst []Span, payload []byte) []Span {
	was := *c
	c.state = lost
	c.rescan = true

	fr := P(&c.Framer)
	fr.Begin(true)
	dst = c.scan(fr, dst, payload)

	*c = was
	return dst
}

// A cutter is the part of a Cutter that does not depend on the framer's type.
type cutter struct {
	protocol  ProtocolID
	state     cutterState
	rescan    bool // True during Rescan, which must not buffer any bytes.
	maxHeader uint16
	budget    uint16

	cut *cutMessage // nil until a message is split across segments
}

// cutterState is a cutter's position in the flow between two calls of Scan.
type cutterState uint8

const (
	boundary cutterState = iota // The next byte starts a message.
	inHeader                    // The message's header is incomplete, and is being buffered.
	inRest                      // The message's header has been parsed, and more of it follows.
	lost                        // The position is unknown, so the scanner must resynchronise.
)

// A cutMessage is the state of a message that is split across segments.
type cutMessage struct {
	whole Span   // describes the whole message, except for Event
	at    int    // bytes of the message seen so far
	carry []byte // owned: the bytes seen so far, while the header is incomplete
	topic []byte // owned and never overwritten: the topic of the last split header
}

// scan appends the spans of the next bytes of the flow.
func (c *cutter) scan(fr Framer, dst []Span, p []byte) []Span {
	budget := int(c.budget)
	refused := 0 // len(p) at the last position where Front found no message

	for all := len(p); len(p) > 0; {
		var n int
		switch c.state {
		case boundary:
			dst, n = c.first(fr, dst, p)
			if n == 0 {
				refused = len(p)
			}
		case inHeader:
			dst, n = c.resume(fr, dst, p)
		case inRest:
			dst, n = c.rest(fr, dst, p)
		case lost:
			n, budget = fr.Resync(p, len(p) == all, budget)
			if n == 0 && refused == len(p) {
				n = 1 // Resync chose a position that Front rejected. Skip a byte to make progress.
			}
			if n > 0 {
				dst = append(dst, OpaqueSpan(n))
			}
			if n < len(p) {
				c.state = boundary
			}
		}
		p = p[n:]
	}
	return dst
}

// first scans a message from its first byte, and returns the number of bytes consumed. If p does not start with a
// valid message, it consumes nothing and the state becomes lost.
func (c *cutter) first(fr Framer, dst []Span, p []byte) ([]Span, int) {
	had := len(dst)
	dst = append(dst, Span{})
	sp := &dst[had] // Filled in place, because a Span is expensive to copy.
	sp.Protocol = c.protocol

	n := len(p)
	v := fr.Front(p, sp)
	switch {
	case v == Complete && sp.Len > 0 && sp.Len <= len(p): // the common case
		return dst, sp.Len
	case v == Complete:
		// The header is complete, but the message's size is unknown or reaches beyond p.
		n, v = fr.Rest(p, 0, sp)
		c.state = stateAfter[v]
	case v == NeedMore:
		sp.markHeaderCut()
		c.state = inHeader
	default:
		n = 0
		c.state = lost
	}

	switch {
	case n == 0:
		return dst[:had], 0
	case v == Complete:
		sp.Len = n
		sp.Body = min(sp.Body, n)
		return dst, n
	case v == NeedMore && !c.rescan:
		c.keep(sp, p)
	}
	sp.piece(sp, 0, n)
	sp.isUnfinished = v == NeedMore
	return dst, n
}

// stateAfter maps the outcome of Framer.Rest to the cutter's next state.
var stateAfter = [...]cutterState{Complete: boundary, NeedMore: inRest, Invalid: lost}

// keep saves the state of a message that continues in the next segment. p holds its first bytes.
func (c *cutter) keep(whole *Span, p []byte) {
	if c.cut == nil {
		c.cut = new(cutMessage)
	}

	m := c.cut
	m.whole = *whole
	m.whole.Event = nil
	m.at = len(p)
	if c.state == inHeader {
		m.carry = append(m.carry[:0], p...)
	}
}

// resume continues a message whose header was incomplete at the end of the previous segment.
func (c *cutter) resume(fr Framer, dst []Span, p []byte) ([]Span, int) {
	m := c.cut
	m.carry = append(m.carry, p[:min(len(p), int(c.maxHeader)-len(m.carry))]...)
	m.whole = Span{Protocol: c.protocol}

	switch fr.Front(m.carry, &m.whole) {
	case Complete:
		first := len(dst)
		topic := m.detachTopic()
		dst, n := c.rest(fr, dst, p)
		if n > 0 {
			dst[first].Front = FrontResumed
			dst[first].isUnfinished = c.state == inRest
			dst[first].Event = topic
			dst[first].OtherEvent = m.whole.OtherEvent
		}
		return dst, n
	case NeedMore:
		m.whole.markHeaderCut()
		return m.take(dst, len(p)), len(p)
	}

	c.state = lost
	return dst, 0
}

// detachTopic clears whole.Event and returns a copy of it. The original may borrow from carry, which the next
// message in the same segment can overwrite.
func (m *cutMessage) detachTopic() []byte {
	if len(m.whole.Event) == 0 {
		return nil
	}

	if !bytes.Equal(m.topic, m.whole.Event) {
		m.topic = bytes.Clone(m.whole.Event)
	}
	m.whole.Event = nil
	return m.topic
}

// rest continues a message whose header has been parsed.
func (c *cutter) rest(fr Framer, dst []Span, p []byte) ([]Span, int) {
	n, v := fr.Rest(p, c.cut.at, &c.cut.whole)
	c.state = stateAfter[v]
	if n > 0 {
		dst = c.cut.take(dst, n)
	}
	return dst, n
}

// take appends the span of the next n bytes of the message.
func (m *cutMessage) take(dst []Span, n int) []Span {
	dst = append(dst, Span{})
	m.whole.piece(&dst[len(dst)-1], m.at, n)
	m.at += n
	return dst
}

// cutTopic replaces the topic in the key of a span whose header is incomplete. Such fragments resemble each other,
// but comparing them with whole messages would compress badly.
var cutTopic = []byte("\n")

// markHeaderCut turns sp into the span of a message whose header is incomplete. Only its name and class are kept.
func (sp *Span) markHeaderCut() {
	sp.Key = MessageKey(sp.Protocol, sp.Name, cutTopic, len(cutTopic))
	sp.Front = FrontCut
	sp.Event = nil
	sp.Body = math.MaxInt // The body starts in a later span.
	sp.NumHoles = 0
}

// piece sets sp to the n bytes of the whole message that start at offset at. It does not set sp.Event. sp may be
// the same span as whole.
func (whole *Span) piece(sp *Span, at, n int) {
	sp.Len = n
	sp.At = at
	sp.Protocol = whole.Protocol
	sp.Name = whole.Name
	sp.Class = whole.Class
	sp.Encrypted = whole.Encrypted
	sp.Retained = whole.Retained
	sp.MayHaveToken = whole.MayHaveToken
	sp.Front = whole.Front
	sp.Key = whole.Key
	sp.Body = min(max(whole.Body-at, 0), n)

	// A hole that is split across segments is left out, so its bytes stay in the body.
	holes := 0
	for _, h := range whole.Holes[:whole.NumHoles] {
		h.Off -= at
		if h.Off >= 0 && h.Off+h.Len <= n {
			sp.Holes[holes] = h
			holes++
		}
	}
	sp.NumHoles = holes
}
