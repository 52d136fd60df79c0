package aggregate

import (
	"slices"

	"sheaf/engine/aggregate/codec"
	"sheaf/internal/base/splitmark"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// A secretCutter gives each secret a span of its own, which the encoder compares with nothing of another device. The
// rest of a login is compressed like any message.
type secretCutter struct {
	secretFinder
	// secrecy describes the spans that cut has returned. It is empty if the segment has no secret.
	secrecy []codec.Secrecy
	pieces  []parsers.Span
}

// cutSecrets returns the spans in which the current segment is encoded. They are borrowed until the next call.
func (m *Merger) cutSecrets(f *flow, payload []byte, opened bool) []parsers.Span {
	c := &m.secrets
	c.secrecy = c.secrecy[:0]
	if f.Key.Proto != ip.TCP || c.registry == nil || splitmark.IsControl(m.seg.Packet, m.seg.Flags) {
		return m.spans
	}

	stream := &f.stream
	if opened {
		stream = &f.records.inner
	}
	secrets := c.find(&f.logins, watchedSegment{&m.seg, payload, m.spans, stream.Expected(), f.proxiedClient()})
	if len(secrets) == 0 {
		return m.spans
	}

	m.pending.cutLogins.add(&f.logins, secrets)
	return c.cut(m.spans, secrets)
}

// proxiedClient tells apart the devices that share a proxy's address. The PROXY header may lie before or inside TLS.
func (f *flow) proxiedClient() uint64 {
	client := uint64(f.stream.ProxiedClient())
	if f.records != nil {
		client |= uint64(f.records.inner.ProxiedClient()) << 32
	}
	return client
}

// secrecy describes a secret to the encoder.
func (s *secret) secrecy() codec.Secrecy {
	secrecy := codec.Secrecy{IsSecret: true, Account: s.account}
	if s.pieceOf != nil {
		secrecy.Whole = &s.pieceOf.digest
	}
	return secrecy
}

// cut divides spans at the edges of their secrets. Each secret lies within one span.
func (c *secretCutter) cut(spans []parsers.Span, secrets []secret) []parsers.Span {
	c.pieces = c.pieces[:0]
	hasRoom := len(spans)+2*len(secrets) <= codec.MaxSpans
	start := 0
	for i := range spans {
		sp := &spans[i]
		first := len(c.pieces)
		at := 0
		add := func(to int, secrecy codec.Secrecy) {
			if to > at {
				c.pieces = append(c.pieces, piece(sp, at, to, len(c.pieces)-first))
				c.secrecy = append(c.secrecy, secrecy)
				at = to
			}
		}

		for ; len(secrets) > 0 && secrets[0].from < start+sp.Len; secrets = secrets[1:] {
			if s := secrets[0]; hasRoom {
				add(s.from-start, codec.Secrecy{})
				add(s.to-start, s.secrecy())
			} else {
				add(sp.Len, codec.Secrecy{IsSecret: true})
			}
		}
		add(sp.Len, codec.Secrecy{})
		start += sp.Len
	}

	// A hole's text would be compared with that of other flows.
	for i := range c.pieces {
		if p := &c.pieces[i]; c.secrecy[i].IsSecret {
			isNoMask := func(h parsers.Hole) bool { return h.Kind != parsers.HoleMask }
			p.NumHoles = len(slices.DeleteFunc(p.Holes[:p.NumHoles], isNoMask))
		}
	}
	return c.pieces
}

// piece returns the bytes of a span from one offset up to another. index is its position among the span's pieces.
func piece(sp *parsers.Span, from, to, index int) parsers.Span {
	p := *sp
	p.Len = to - from
	p.Body = min(max(sp.Body-from, 0), p.Len)
	p.NumHoles = 0
	if index > 0 {
		// The true offset would select another template for each length of a name or a secret.
		p.At += index
		p.Event = nil
		p.Front = parsers.FrontWhole
	}

	for _, h := range sp.Holes[:sp.NumHoles] {
		if h.Kind == parsers.HoleMask && index > 0 {
			masked := from - h.Off - h.Len
			h = parsers.Hole{Off: from, Kind: h.Kind, Counter: h.Counter, Key: h.Key, Phase: (h.Phase + uint8(masked)) % maskKeyLen}
		}
		if h.Off >= from && h.Off+h.Len <= to {
			h.Off -= from
			p.Holes[p.NumHoles] = h
			p.NumHoles++
		}
	}
	return p
}
