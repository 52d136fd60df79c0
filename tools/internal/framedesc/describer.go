//go:build !slim

package framedesc

import (
	"bytes"
	"math"
	"slices"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec"
	"sheaf/engine/aggregate/frametrace"
	"sheaf/parsers"
	"sheaf/tools/replay"
	"sheaf/tools/replay/dissect"
)

// maxTopics bounds the topics that are remembered for the later pieces of their messages. At the bound, all are
// forgotten, and the messages that are under way lose their topics.
const maxTopics = 1 << 14

// maxTopicBytes is how much of a topic is remembered, which is more than a Message shows.
const maxTopicBytes = 2 << 10

// A Describer is the aggregate.Observer of all lanes of a replay. It holds one frame at a time.
type Describer struct {
	Registry *parsers.Registry
	// Open is the number of the frame whose packets are dissected, or 0 for none.
	Open uint64
	// OpenPacket is the position of a packet in the capture, or 0. Describe sets Open to the frame that has the packet.
	OpenPacket int
	// AllBytes also describes the bytes that may hold a password, and does not shorten a Message's Body.
	AllBytes bool

	frames     uint64 // frames counts the frames that have been described.
	trace      frametrace.Frame
	received   []received
	topics     map[uint64]topic // topics is indexed by frametrace.Advice.Key.
	boundaries boundaries
}

// A received holds what the decoder has rebuilt for one group. Its slices are owned.
type received struct {
	kind     codec.Kind
	key      parsers.FlowKey // key is that of the first packet.
	flags    uint8
	opened   bool
	keyBytes int
	bodies   [][]byte // bodies has the shared bytes of each span.
	guesses  []bool   // guesses says for each span whether the start of its message was guessed in the first packet.

	packets, bytes int
	members        []member // members is kept only for a frame that may be opened.
}

// A member is one packet of a group. Its slices are owned.
type member struct {
	key     parsers.FlowKey
	packet  []byte
	headers int    // headers is the length of the IP header, and of any TCP or UDP header.
	payload []byte // payload is what the spans describe, which may be decrypted.
	spans   []int  // spans has the length of each.
}

// Trace returns the record that the lanes fill in.
func (d *Describer) Trace() *frametrace.Frame { return &d.trace }

// Sending implements aggregate.Observer. A Describer needs only the packets that come out.
func (*Describer) Sending(*parsers.Segment, []byte, []parsers.Span, bool) {}

// Received implements aggregate.Observer.
func (d *Describer) Received(a *codec.Arrival, _ float64) {
	g := a.Group
	seg := &a.Segment
	if a.Member == 0 {
		r := received{kind: g.Kind, key: seg.Key, flags: g.Flags, opened: g.Opened, keyBytes: len(g.Secrets)}
		for i := range g.Spans {
			r.bodies = append(r.bodies, bytes.Clone(g.Spans[i].Body))
		}
		r.guesses = make([]bool, len(g.Spans))
		d.received = append(d.received, r)
	}
	r := &d.received[len(d.received)-1]
	r.packets++
	r.bytes += len(seg.Packet)
	if g.Kind.TCP() {
		spans := d.trace.Advice[len(d.received)-1]
		isWhole := func() bool {
			// A password that looks like a topic ends its message, so a last message without a body proves nothing.
			last := len(spans) - 1
			if spans[last].Topic != "" && spans[last].Header == len(g.Spans[last].Body) {
				return false
			}
			return dissect.IsWhole(d.Registry.Name(parsers.ProtocolID(spans[0].Protocol)), a.Payload)
		}
		guesses := d.boundaries.follow(seg, spans, isWhole)
		if a.Member == 0 {
			r.guesses = guesses
		}
	}
	if d.frames+1 != d.Open && d.OpenPacket == 0 {
		return
	}
	m := member{
		key:     seg.Key,
		packet:  bytes.Clone(seg.Packet),
		headers: seg.HeaderLen + seg.TransportLen,
		payload: bytes.Clone(a.Payload),
	}
	for i := range g.Spans {
		m.spans = append(m.spans, a.SpanLen(i))
	}
	r.members = append(r.members, m)
}

// Describe returns the frame that has just been decoded. It must be called after each frame.
func (d *Describer) Describe(at time.Duration, direction replay.Direction, why aggregate.Reason) *Frame {
	d.frames++
	t := &d.trace
	f := &Frame{
		Number:     d.frames,
		Seconds:    at.Round(time.Microsecond).Seconds(),
		Direction:  direction.String(),
		Reason:     why.String(),
		BytesFrame: t.Padding + t.Framing + t.Control + t.Literals,
		Groups:     make([]Group, len(d.received)),
	}
	if d.OpenPacket != 0 && slices.Contains(t.Numbers, d.OpenPacket) {
		d.Open = f.Number
	}
	costs := meter{literalCost: t.LiteralCost}
	for i := range f.Groups {
		f.Groups[i] = d.group(i, &costs)
		if f.Number == d.Open {
			f.Groups[i].Rebuilt = d.packets(i, f.Groups[i].Messages, t.Numbers[f.Packets:])
		}
		f.Packets += f.Groups[i].Packets
		f.BytesIn += f.Groups[i].BytesIn
	}
	o := &f.Overhead
	o.Framing = float64(t.Framing)
	o.Head = costs.add(t.Head)
	o.Padding = float64(t.Padding)
	if rest := round(float64(t.Control+t.Literals) - costs.shown); t.WorkPadded {
		o.Padding = round(o.Padding + rest)
	} else {
		o.Rounding = rest
	}
	d.trace = frametrace.Frame{}
	d.received = nil
	return f
}

// A meter converts the costs of a frame's parts to bytes. It rounds their running sum instead of each cost, so that
// the errors of many parts do not add up.
type meter struct {
	literalCost  float64
	exact, shown float64
}

// add returns the cost of the next part.
func (m *meter) add(c frametrace.Cost) float64 {
	before := m.shown
	m.exact += m.bytes(c)
	m.shown = round(m.exact)
	return round(m.shown - before)
}

func (m *meter) bytes(c frametrace.Cost) float64 { return c.Bits/8 + float64(c.Literals)*m.literalCost }

// body returns the cost of a message's body in a span that has the given number of shared bytes.
func (m *meter) body(s *frametrace.Span, a *frametrace.Advice, shared int) float64 {
	cost := m.bytes(s.Body)
	switch {
	case a.Header == shared:
		return 0
	case !s.HasHeader:
	case s.Coding == frametrace.Literal, s.Coding == frametrace.Copied:
		cost *= float64(shared-a.Header) / float64(shared)
	default:
		cost -= a.HeaderBits / 8
	}
	return round(max(cost, 0))
}

// round rounds to hundredths. It never returns the negative zero, which would be printed with its sign.
func round(bytes float64) float64 { return float64(int64(math.Round(100*bytes))) / 100 }
