package topics

import (
	"sync"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/seal"
	"sheaf/internal/base/splitmark"
	"sheaf/internal/base/supersegment"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

const (
	// maxFlowBytes bounds the parsers' state, which suffices for about 1,000 flows. Further flows share
	// a parser that remembers nothing, so their topic aliases and long messages are not followed.
	maxFlowBytes = 224 << 10
	flowBytes    = 80
	// roomForFlow is left free when a flow is added, so that the flows can grow.
	roomForFlow = maxFlowBytes / 16
	// maxScan is how many bytes are parsed at a time. It bounds the list of spans.
	maxScan = 4 << 10
)

// MostHeld returns the most bytes that a peer can make a Scanner and its Counter hold, given the
// lane's limit on flows.
func MostHeld(flows int) int {
	return maxTopics*(rowBytes+parsers.MaxKeyEvent) + maxKinds*rowBytes + maxFlowBytes + codec.MostHeld[*flow](flows)
}

// spanLists are shared by all lanes, because a span is large and a lane is mostly idle.
var spanLists = sync.Pool{New: func() any { return new([]parsers.Span) }}

// A Scanner finds the messages in the packets of one epoch. It must not be used concurrently.
type Scanner struct {
	// OnSpans, if set, is called with the spans of each packet, in one or more parts, of which all but the last
	// have more set. It is not called for the copies of a bare ACK. All arguments are borrowed for the call.
	OnSpans func(a *codec.Arrival, payload []byte, spans []parsers.Span, more bool)
	// Count returns the hosts' packets that a packet stands for. By default that is the packet itself.
	Count func(packet []byte) supersegment.Count

	counter  *Counter
	registry *parsers.Registry
	tls      *seal.Table

	flows  []*flow // flows is indexed by the codec's contexts. An entry is nil until its flow has payload.
	shared flow
	// openings holds the latest SYNs by their context, because a flow takes no memory before its first payload.
	openings [128]opening
	flowsUse int // flowsUse sums the flows' held.
	part     parsers.Segment
	packet   packet
	end      int // end is where the last part of the current packet's payload ends.
}

// An opening records a SYN, so that a gap before the flow's first payload is noticed.
type opening struct {
	flow int32 // flow is the index of the context plus one, or 0.
	seq  uint32
}

type flow struct {
	outer parsers.Stream
	inner parsers.Stream // inner parses decrypted data.
	next  seqnum.Value   // next is the sequence number after the last segment that was not resent.
	held  int32          // held is 0 until the first payload has been scanned.
}

// follow tells the parser of the decrypted data if it misses bytes before or in a packet.
func (f *flow) follow(a *codec.Arrival) {
	seq := seqnum.Value(a.Segment.Seq)
	end := seq.Add(seqnum.Size(len(a.Segment.Payload())))
	if !f.next.LessThan(end) {
		return
	}

	staysEncrypted := !a.Group.Opened && f.inner.Protocol() != parsers.Opaque
	if f.next.LessThan(seq) || staysEncrypted {
		f.inner.Lost()
	}
	f.next = end
}

// NewScanner returns a Scanner that counts in c. The table is that of the epoch's codec, and may be nil.
func NewScanner(c *Counter, registry *parsers.Registry, tls *seal.Table) *Scanner {
	return &Scanner{Count: supersegment.Single, counter: c, registry: registry, tls: tls}
}

// Held returns the bytes of memory that the Scanner and its Counter use.
func (s *Scanner) Held() int { return s.counter.Held() + s.flowsUse + codec.Held(s.flows) }

// Add counts a packet. Each byte of literals has cost literalCost bytes in its frame.
func (s *Scanner) Add(a *codec.Arrival, literalCost float64) {
	g := a.Group
	seg := &a.Segment
	if a.Fresh || seg.Flags&parsers.FlagSYN != 0 {
		s.forget(a.Flow)
	}
	if seg.Flags&parsers.FlagSYN != 0 {
		s.openings[a.Flow%len(s.openings)] = opening{int32(a.Flow + 1), seg.Seq}
	}
	if a.Member > 0 && len(a.Payload) == 0 && seg.Flags&(parsers.FlagSYN|parsers.FlagFIN|parsers.FlagRST) == 0 {
		return
	}
	cost := g.Cost.Bits/8 + float64(g.Cost.Literals)*literalCost
	s.counter.mu.Lock()
	defer s.counter.mu.Unlock()
	if a.Member == 0 {
		s.counter.content += cost
	}
	if len(a.Payload) > 0 {
		s.packet.begin(a, s.Count(seg.Packet).Bytes, cost, literalCost)
		s.scan(a)
		s.packet = packet{}
	} else {
		s.report(a, nil, nil, false)
	}
	if seg.Flags&(parsers.FlagFIN|parsers.FlagRST) != 0 {
		s.forget(a.Flow)
	}
}

func (s *Scanner) report(a *codec.Arrival, payload []byte, spans []parsers.Span, more bool) {
	if s.OnSpans != nil {
		s.OnSpans(a, payload, spans, more)
	}
}

// scan counts the messages of a packet with payload.
func (s *Scanner) scan(a *codec.Arrival) {
	f := s.flow(a.Flow)
	if f.held == 0 && f != &s.shared {
		s.begin(f, a)
	}
	spans := spanLists.Get().(*[]parsers.Span)
	s.end = len(a.Payload)
	f.follow(a)
	switch {
	case splitmark.IsControl(a.Segment.Packet, a.Segment.Flags): // The payload belongs to no protocol or topic.
		*spans = append((*spans)[:0], parsers.OpaqueSpan(len(a.Payload)))
		s.report(a, a.Payload, *spans, false)
	case !a.Group.Opened:
		s.scanRange(a, f, spans, 0, len(a.Payload))
	case len(s.tls.Data()) == 0: // The packet holds a handshake, an alert or a retransmission.
		protocol, _ := s.registry.Lookup("tls")
		*spans = append((*spans)[:0], parsers.Span{
			Len:      len(a.Payload),
			At:       1,
			Protocol: protocol,
			Key:      parsers.MessageKey(protocol, 0, nil, 0),
		})
		s.count(a, *spans, 0, len(a.Payload))
	default:
		extents := s.tls.Data()
		s.end -= extents[len(extents)-1].After
		for _, data := range extents {
			end := len(a.Payload) - data.After
			s.scanRange(a, f, spans, end-data.Len, end)
		}
	}
	spanLists.Put(spans)
	held := flowBytes + f.outer.Held() + f.inner.Held()
	if f == &s.shared {
		if held > roomForFlow {
			s.shared = flow{}
		}
		return
	}
	s.flowsUse = s.flowsUse + held - int(f.held)
	f.held = int32(held)
	if s.flowsUse > maxFlowBytes-roomForFlow {
		s.forget(a.Flow)
	}
}

// begin prepares a flow for its first payload, and shows its parser the SYN if that is still known.
func (s *Scanner) begin(f *flow, a *codec.Arrival) {
	syn := a.Segment
	f.next = seqnum.Value(syn.Seq)
	if o := s.openings[a.Flow%len(s.openings)]; int(o.flow) == a.Flow+1 {
		syn.Packet = syn.Packet[:syn.HeaderLen+syn.TransportLen]
		syn.Flags = parsers.FlagSYN
		syn.Seq = o.seq
		f.outer.Scan(s.registry, &syn, nil)
	}
}

// scanRange counts the messages in a part of the payload.
func (s *Scanner) scanRange(a *codec.Arrival, f *flow, spans *[]parsers.Span, from, to int) {
	seg := &a.Segment
	stream := &f.outer
	if a.Group.Opened {
		stream = &f.inner
	}
	for end := from; from < to; from = end {
		end = min(from+maxScan, to)
		switch b := a.Payload[from:end]; {
		case seg.Key.Proto != ip.TCP && (f == &s.shared || from > 0):
			*spans = append((*spans)[:0], parsers.OpaqueSpan(len(b)))
		case f == &s.shared && stream.Protocol() != parsers.Opaque:
			*spans = stream.RescanInner(b, (*spans)[:0])
			trustFromStart(*spans)
		case a.Group.Opened:
			*spans = stream.ScanInner(s.registry, &seg.Key, b, (*spans)[:0])
		default:
			// A Stream skips the headers without reading them, so any bytes can stand for them.
			s.part = *seg
			s.part.Packet = seg.Packet[from : seg.HeaderLen+seg.TransportLen+end]
			s.part.Seq = seg.Seq + uint32(from)
			if from > 0 {
				s.part.Flags = 0
			}
			*spans = stream.Scan(s.registry, &s.part, (*spans)[:0])
			s.part.Packet = nil
		}
		s.count(a, *spans, from, end)
	}
}

// trustFromStart lets the guesses of the shared parser name their topics, because its flows have no other source of
// names. It stops at the first sign that the bytes may be a piece of a login.
func trustFromStart(spans []parsers.Span) {
	for i := range spans {
		if spans[i].Protocol == parsers.Opaque || parsers.MayEndLogin(spans[i:]) {
			return
		}
		spans[i].Guessed = false
	}
}

// count adds the spans of a part of the payload.
func (s *Scanner) count(a *codec.Arrival, spans []parsers.Span, from, to int) {
	s.report(a, a.Payload[from:to], spans, to < s.end)
	for i := range spans {
		span := &spans[i]
		from += span.Len
		in, out := s.packet.take(from)
		s.counter.add(span, in, out)
		span.Event = nil // The pool must not keep a packet alive.
	}
}

// flow returns the state of a flow, or the shared state if there is no room for it.
func (s *Scanner) flow(i int) *flow {
	if i < len(s.flows) && s.flows[i] != nil {
		return s.flows[i]
	}
	if s.flowsUse > maxFlowBytes-2*roomForFlow {
		return &s.shared
	}
	for len(s.flows) <= i {
		s.flows = append(s.flows, nil)
	}
	s.flows[i] = new(flow)
	return s.flows[i]
}

func (s *Scanner) forget(i int) {
	if o := &s.openings[i%len(s.openings)]; int(o.flow) == i+1 {
		*o = opening{}
	}
	if i < len(s.flows) && s.flows[i] != nil {
		s.flowsUse -= int(s.flows[i].held)
		s.flows[i] = nil
	}
}
