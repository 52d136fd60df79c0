package websocket

import (
	"sheaf/internal/base/wsframe"
	"sheaf/parsers"
)

// state is a Scanner's position in the flow between two calls of Scan.
type state uint8

const (
	boundary  state = iota // The next byte starts a frame or the HTTP upgrade.
	inUpgrade              // inside the HTTP upgrade
	inHeader               // inside a frame header, whose start is buffered in carry
	inFrame                // inside a frame's payload
	lost                   // The position is unknown, so the scanner must resynchronise.
)

// A Scanner finds the WebSocket messages of one flow, and the inner protocol's messages in them. It implements
// parsers.Scanner. It buffers a split frame header and the unmasked bytes of one segment.
type Scanner struct {
	protocol      parsers.ProtocolID
	state         state
	rescanning    bool                  // true during Rescan, which must not change the inner scanner
	newline       bool                  // in state inUpgrade: a line has just ended
	have          uint8                 // bytes in carry
	carry         [wsframe.MaxSize]byte // the start of a split frame header
	innerProtocol *parsers.Protocol     // nil if there is no inner protocol
	inner         parsers.Scanner       // nil if there is no inner protocol

	// These fields describe the current frame.
	header
	passed int // payload bytes seen so far
	lead   int // header bytes that earlier spans cover

	// These fields describe the current WebSocket message and the inner message in it.
	kind        Name   // Text or Binary: the type of the latest data message
	deflated    bool   // that message is compressed
	at          [2]int // bytes seen of the data message [0], and of a control frame or upgrade [1]
	headerBytes int    // bytes of frame headers that the inner message's spans include so far
	// keySalt is XORed into span keys, so that inner messages that began in mid-frame are compared only with each
	// other.
	keySalt uint64

	unmasked       []byte // owned: the unmasked bytes of the last Scan
	rescanUnmasked []byte // owned: the same for the last Rescan, so that the spans of both stay valid
}

// NewScanner returns a scanner for the start of a flow. inner is the protocol that the frames carry, or nil.
func NewScanner(id parsers.ProtocolID, inner *parsers.Protocol) *Scanner {
	s := &Scanner{protocol: id, innerProtocol: inner, kind: Binary}
	if inner != nil {
		s.inner = inner.New(id)
	}
	return s
}

// Held returns the bytes that the scanner's buffers occupy.
func (s *Scanner) Held() int {
	n := cap(s.unmasked) + cap(s.rescanUnmasked)
	if inner, ok := s.inner.(interface{ Held() int }); ok {
		n += inner.Held()
	}
	return n
}

// Lost implements parsers.Scanner.
func (s *Scanner) Lost() {
	s.state = lost
	if s.inner != nil && !s.rescanning {
		s.inner.Lost()
	}
}

// Rescan implements parsers.Scanner.
func (s *Scanner) Rescan(dst []parsers.Span, payload []byte) []parsers.Span {
	c := *s
	c.state = lost
	c.rescanning = true
	c.unmasked = s.rescanUnmasked[:0]
	dst = c.scan(dst, payload)
	s.rescanUnmasked = c.unmasked
	return dst
}

// Scan implements parsers.Scanner.
func (s *Scanner) Scan(dst []parsers.Span, payload []byte) []parsers.Span {
	s.unmasked = s.unmasked[:0]
	return s.scan(dst, payload)
}

func (s *Scanner) scan(dst []parsers.Span, p []byte) []parsers.Span {
	budget := resyncBudget
	for all := len(p); len(p) > 0; {
		var n int
		switch s.state {
		case boundary, inHeader:
			dst, n = s.enter(dst, p)
		case inUpgrade:
			dst, n = s.upgrade(dst, p)
		case inFrame:
			dst, n = s.frame(dst, p, 0)
		case lost:
			n = s.resync(p, len(p) == all, &budget)
			if n > 0 {
				dst = append(dst, parsers.OpaqueSpan(n))
			}
			if n < len(p) {
				s.state = boundary
			}
		}
		p = p[n:]
	}
	return dst
}

// enter scans from a frame's first byte, or continues a split header. If the bytes are not a valid frame, it
// consumes nothing and the state becomes lost.
func (s *Scanner) enter(dst []parsers.Span, p []byte) ([]parsers.Span, int) {
	if s.state == boundary {
		s.have = 0
		if p[0] == 'G' || p[0] == 'H' { // No valid frame starts with these bytes.
			return s.upgrade(dst, p)
		}
	}
	b := p
	if s.have > 0 {
		b = s.carry[:int(s.have)+copy(s.carry[s.have:], p)]
	}
	switch parseHeader(b, &s.header) {
	case ok:
		s.startFrame()
		return s.frame(dst, p, s.size-int(s.have))
	case short:
		if s.have == 0 {
			copy(s.carry[:], p)
			s.startFrame()
		}
		s.state = inHeader
		s.have += uint8(len(p))
		return s.outerSpan(dst, len(p), len(p)), len(p)
	}
	s.Lost()
	return dst, 0
}

// startFrame resets the state for a new frame and, unless it is a continuation, for a new message.
func (s *Scanner) startFrame() {
	s.passed = 0
	s.lead = int(s.have)
	switch {
	case s.have > 0:
		// The message was already started with the first part of the split header.
	case s.name.control():
		s.at[1] = 0
	case s.name != Continuation:
		s.kind = s.name
		s.at[0] = 0
		s.deflated = s.compressed
		if s.deflated && s.inner != nil && !s.rescanning {
			s.inner.Lost()
		}
	}
}

// frame scans the part of the current frame that is in p. The first headerLen bytes of p belong to the frame
// header.
func (s *Scanner) frame(dst []parsers.Span, p []byte, headerLen int) ([]parsers.Span, int) {
	n := min(len(p), headerLen+s.len-s.passed)
	before := len(dst)
	if s.inner == nil || s.deflated || s.name.control() || n == headerLen {
		dst = s.outerSpan(dst, n, headerLen)
	} else {
		dst = s.scanInner(dst, p[headerLen:n], headerLen, n < len(p))
	}
	if s.masked {
		s.mask(dst[before:], headerLen)
	}
	s.lead += headerLen
	s.passed += n - headerLen
	s.state = inFrame
	if s.passed == s.len {
		s.state = boundary
	}
	return dst, n
}

// outerSpan appends a span of n bytes that is reported as WebSocket rather than as the inner protocol. Its first
// headerLen bytes are header.
func (s *Scanner) outerSpan(dst []parsers.Span, n, headerLen int) []parsers.Span {
	dst = append(dst, parsers.Span{Len: n, Body: headerLen, Lead: headerLen})
	s.describe(&dst[len(dst)-1])
	return dst
}

// describe fills in sp as part of the current WebSocket message or control frame.
func (s *Scanner) describe(sp *parsers.Span) {
	name := s.name
	at := &s.at[0]
	switch name {
	case Text, Binary, Continuation:
		name = s.kind
	default:
		at = &s.at[1]
	}
	sp.At = *at
	sp.Protocol = s.protocol
	sp.Class = name.class()
	sp.Name = uint8(name)
	if s.innerProtocol != nil {
		sp.Name += uint8(len(s.innerProtocol.MessageNames))
	}
	sp.Key = parsers.MessageKey(s.protocol, sp.Name, nil, 0)
	*at += sp.Len
}

// midFrameSalt is XORed into the key of an inner message that starts in the middle of a frame. Its span has no
// frame header or masking key, so it should not be compared with spans that do.
const midFrameSalt = 0x9e3779b97f4a7c15

// scanInner passes the next payload bytes of a frame to the inner scanner and appends its spans. The first span is
// extended to cover the headerLen header bytes before data. more is true if another frame follows in the segment.
func (s *Scanner) scanInner(dst []parsers.Span, data []byte, headerLen int, more bool) []parsers.Span {
	if s.masked {
		from := len(s.unmasked)
		s.unmasked = parsers.Mask(s.unmasked, data, s.key, uint8(s.passed&3))
		data = s.unmasked[from:]
	}
	before := len(dst)
	if s.rescanning {
		dst = s.inner.Rescan(dst, data)
	} else {
		dst = s.inner.Scan(dst, data)
	}
	for i := before; i < len(dst); i++ {
		sp := &dst[i]
		begun := 0 // bytes of this frame's header that an earlier span of the message covers
		if i == before && s.passed == 0 {
			begun = s.lead
		}
		if sp.At == 0 {
			s.headerBytes = 0
			s.keySalt = 0
			if i > before || s.passed > 0 {
				s.keySalt = midFrameSalt
			}
		}
		if begun > 0 && sp.Front.Identifies(sp.At) {
			sp.Front = parsers.FrontResumed // The message began with the frame's header.
		}
		sp.At += s.headerBytes + begun
		if i == before {
			s.headerBytes += begun + headerLen
			sp.Len += headerLen
			sp.Body += headerLen
			sp.Lead = headerLen
			for k := range sp.Holes[:sp.NumHoles] {
				sp.Holes[k].Off += headerLen
			}
		}
		if sp.Protocol == parsers.Opaque {
			s.describe(sp)
			sp.Guessed = true
			continue
		}
		s.at[0] += sp.Len
		sp.Key ^= s.keySalt
		if more && len(sp.Event) > 0 {
			from := len(s.unmasked) // Copy the topic, because scanning the next frame may overwrite it.
			s.unmasked = append(s.unmasked, sp.Event...)
			sp.Event = s.unmasked[from:]
		}
	}
	return dst
}

// mask inserts a HoleMask as the first hole of each span of a masked frame. The first span starts with headerLen
// header bytes.
func (s *Scanner) mask(spans []parsers.Span, headerLen int) {
	phase := s.passed
	for i := range spans {
		sp := &spans[i]
		h := parsers.Hole{Off: headerLen, Kind: parsers.HoleMask, Counter: maskCounter, Key: s.key}
		switch {
		case headerLen >= 4:
			h.Off = headerLen - 4
			h.Len = 4
		case headerLen == sp.Len:
			return // The span has no payload to unmask.
		default:
			h.Phase = uint8(phase & 3)
		}
		n := min(sp.NumHoles, parsers.MaxHoles-1)
		copy(sp.Holes[1:], sp.Holes[:n])
		sp.Holes[0] = h
		sp.NumHoles = n + 1
		phase += sp.Len - headerLen
		headerLen = 0
	}
}

// upgrade starts or continues scanning the HTTP upgrade, up to its empty line.
func (s *Scanner) upgrade(dst []parsers.Span, p []byte) ([]parsers.Span, int) {
	if s.state == boundary {
		var u upgrade
		if bad := parseUpgrade(p, &u); bad != ok && bad != short {
			s.Lost()
			return dst, 0
		}
		s.header = header{}
		s.state = inUpgrade
		s.newline = false
		s.at[1] = 0
	}
	n := 0
	for s.state == inUpgrade && n < len(p) {
		switch p[n] {
		case '\n':
			if s.newline {
				s.state = boundary
			}
			s.newline = true
		case '\r':
		default:
			s.newline = false
		}
		n++
	}
	dst = s.outerSpan(dst, n, n)
	dst[len(dst)-1].Lead = 0 // The upgrade is a message without a body, and has no frame.
	if s.at[1] > maxUpgrade {
		s.Lost()
	}
	return dst, n
}
