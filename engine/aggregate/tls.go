package aggregate

import (
	"errors"
	"fmt"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/aggregate/seal"
	"sheaf/parsers"
	"sheaf/parsers/ip"
	"sheaf/parsers/tls"
)

// sealer adapts a seal.Table to the codec's Decoder. It reports a failure to re-encrypt as an invalid frame.
type sealer struct{ *seal.Table }

func (s sealer) Tell(key *parsers.FlowKey, secrets []byte) error {
	return frameError(s.Table.Tell(key, secrets))
}

func (s sealer) Seal(dst []byte, key *parsers.FlowKey, opened []byte) ([]byte, error) {
	dst, err := s.Table.Seal(dst, key, opened)
	return dst, frameError(err)
}

func frameError(err error) error {
	if errors.Is(err, seal.ErrMemory) {
		return fmt.Errorf("%w: %w", ErrLimit, err)
	}
	if errors.Is(err, seal.ErrOpened) {
		return fmt.Errorf("%w: %w", ErrFrame, err)
	}
	return err
}

// tlsRecords is the Merger's state for a flow whose TLS records may be decrypted.
type tlsRecords struct {
	conn     *seal.Conn
	inner    parsers.Stream // inner parses the decrypted application data.
	messages tls.Dissector  // messages parses the handshake.
	next     seqnum.Value   // next is the sequence number after the last segment that was not resent.
}

// advance takes the flow's next segment, and reports whether bytes are missing before it.
func (r *tlsRecords) advance(seg *parsers.Segment) (isAfterGap bool) {
	seq := seqnum.Value(seg.Seq)
	end := seq.Add(seqnum.Size(len(seg.Payload())))
	if seq == end || !r.next.LessThan(end) {
		return false
	}

	isAfterGap = r.next.LessThan(seq)
	r.next = end
	return isAfterGap
}

// records returns the TLS state for a new flow, or nil if the flow is not to be decrypted.
func (m *Merger) records(f *flow) *tlsRecords {
	if m.cfg.TLS == nil || f.Key.Proto != ip.TCP {
		return nil
	}
	if c := m.cfg.TLS.Flow(f.used, &f.Key); c != nil {
		return &tlsRecords{conn: c, next: seqnum.Value(m.seg.Seq)}
	}
	return nil
}

// scan splits the payload of m.seg into m.spans, after decrypting it if possible. It returns the payload that the
// spans refer to, and whether that is the decrypted form.
func (m *Merger) scan(f *flow) (payload []byte, opened bool) {
	seg := &m.seg
	payload = seg.Payload()
	if len(payload) > 0 && !f.scanned {
		f.scanned = true
		m.flows.scanned++
	}

	if r := f.records; r != nil {
		if seg.Flags&parsers.FlagSYN != 0 {
			// A new connection can reuse the flow's ports, and must not continue the old one's parsers.
			r.conn.Begin(seg.Seq)
			r.next = seqnum.Value(seg.Seq).Add(1)
			r.inner = parsers.Stream{}
			r.messages = tls.Dissector{}
		}
		// Without spans, nothing is known about the bytes, and they may not be TLS. The ordinary scanner then gets
		// them.
		if b, opened := m.open(r, payload); len(m.spans) > 0 {
			return b, opened
		}
	}

	m.spans = f.stream.Scan(m.cfg.Registry, seg, m.spans[:0])
	if f.stream.Protocol() == m.tls {
		m.countEncrypted(f)
	}
	return payload, false
}

// countEncrypted counts the records that begin in the current segment and stay encrypted, because their server is
// not configured for decryption or the record boundaries were lost.
func (m *Merger) countEncrypted(f *flow) {
	records := uint64(0)
	for i := range m.spans {
		if s := &m.spans[i]; s.Encrypted && s.At == 0 && s.Protocol == m.tls {
			records++
		}
	}

	if f.records != nil {
		f.records.conn.Passed(records)
		return
	}
	m.stats.TLS.Carried[seal.CarriedUnnamed] += records
}

// open tries to decrypt a payload into m.opened, and sets m.spans for the bytes that it returns. ok is false if
// those are the unchanged payload. m.spans is empty if nothing is known about them.
func (m *Merger) open(r *tlsRecords, payload []byte) (b []byte, ok bool) {
	m.opened, m.pieces, ok = r.conn.Out.Open(m.opened[:0], m.pieces[:0], seqnum.Value(m.seg.Seq), payload)
	// Records that stay encrypted before the first application data usually belong to the handshake.
	hasMissedData := r.conn.Out.Missed && r.inner.Protocol() != parsers.Opaque
	if isAfterGap := r.advance(&m.seg); isAfterGap || hasMissedData {
		r.inner.Lost()
	}
	if out := &r.conn.Out; out.Missed {
		r.messages = tls.Dissector{}
		out.Missed = false
	}
	r.messages.TLS13 = r.conn.TLS13()

	m.spans = m.spans[:0]
	b = m.opened
	if !ok {
		b = payload
	}
	if !ok && r.conn.Out.Lost() { // The record boundaries are lost, so this may be another protocol.
		return b, false
	}

	at := 0
	m.ticket = [2]int{}
	for i := range m.pieces {
		p := &m.pieces[i]
		if !ok { // Nothing was decrypted, so the pieces lie back to back in the payload.
			size := p.To - p.At
			p.From = at
			p.At = at
			p.To = at + size
		}
		at = p.To
		m.piece(r, p, b)
	}
	if rest := len(b) - at; rest > 0 && at > 0 {
		m.spans = append(m.spans, parsers.FramingSpan(rest))
	}

	// A ClientHello can refer to a session ticket that the lane has already carried. All flows share those
	// references, so they are not used when flows must be compressed in isolation.
	if !ok && len(m.spans) > 0 && !r.conn.Out.Again && !m.cfg.Isolation.on() {
		return m.hello(r, b)
	}
	return b, ok
}

// hello marks a payload that is a ClientHello. If the peer already knows the session ticket in it, hello replaces
// the ticket with a reference and adjusts the spans.
func (m *Merger) hello(r *tlsRecords, payload []byte) (b []byte, ok bool) {
	at := m.ticket[0]
	end := m.ticket[1]
	opened, prefix, named, ok := r.conn.AppendHello(m.opened[:0], payload, at, end)
	m.opened = opened
	if !ok {
		return payload, false
	}

	m.spans[0].Len += prefix
	m.spans[0].Body += prefix
	if !named {
		return m.opened, true
	}

	// The span that held the ticket changes its length. Offsets count from the payload's start, without the prefix.
	for i, seen := 0, -prefix; i < len(m.spans); i++ {
		if s := &m.spans[i]; seen+s.Len > at {
			s.Len += seal.TicketNamed - (end - at)
			s.Body = s.Len
			break
		}
		seen += m.spans[i].Len
	}
	return m.opened, true
}

// piece appends the spans for one piece of b. The markers that precede the piece become part of its first span.
func (m *Merger) piece(r *tlsRecords, p *seal.Piece, b []byte) {
	prefix := p.At - p.From
	at := p.At
	b = b[p.At:p.To]

	first := len(m.spans)
	messages := p.Type == uint8(tls.Handshake) && !p.Protected && !r.conn.Out.Again
	if head := min(tls.HeadLen, len(b)); messages && p.Plain && p.Start {
		// An unencrypted record starts with its header, which is not part of the handshake messages.
		prefix += head
		at += head
		b = b[head:]
	}

	switch {
	case len(b) == 0 && p.Plain: // The piece consists only of markers.
	case p.Closing:
		m.spans = append(m.spans, parsers.FramingSpan(len(b)))
	case messages:
		m.spans = r.messages.Cut(m.tls, b, m.spans)
		if t := r.messages.Ticket; t[1] > 0 {
			m.ticket = [2]int{at + t[0], at + t[1]}
		}
	case p.Plain || p.Type != uint8(tls.ApplicationData):
		m.spans = append(m.spans, tls.RecordSpan(m.tls, p.Type, len(b), p.Protected, p.Start))
	case r.conn.Out.Again:
		m.spans = r.inner.RescanInner(b, m.spans)
	default:
		m.spans, b = r.inner.SkipProxyHeader(m.spans, b)
		m.spans = r.inner.ScanInner(m.cfg.Registry, &m.seg.Key, b, m.spans)
	}
	if p.Cut { // The message's end was omitted, so parsing restarts with the next record.
		r.messages = tls.Dissector{TLS13: r.messages.TLS13}
	}

	if prefix == 0 {
		return
	}
	if first == len(m.spans) {
		m.spans = append(m.spans, parsers.FramingSpan(prefix))
		return
	}

	s := &m.spans[first]
	s.Len += prefix
	s.Body += prefix
	s.Lead += prefix
	for k := range s.NumHoles {
		s.Holes[k].Off += prefix
	}
}

// noteClose tells the TLS connection if the current segment has FIN or RST.
func (m *Merger) noteClose(f *flow) {
	if f.records != nil && m.seg.Flags&(parsers.FlagFIN|parsers.FlagRST) != 0 {
		f.records.conn.End(m.seg.Flags&parsers.FlagRST != 0)
	}
}
