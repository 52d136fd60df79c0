//go:build !slim

package framedesc

import (
	"bytes"
	"math"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec"
	"sheaf/internal/base/frametrace"
	"sheaf/parsers"
	"sheaf/tools/replay"
)

// maxTopics bounds the topics that are remembered for the later pieces of their messages. At the bound, all are
// forgotten, and the messages that are under way lose their topics.
const maxTopics = 1 << 14

// A Describer is the aggregate.Observer of all lanes of a replay. It holds one frame at a time.
type Describer struct {
	Registry *parsers.Registry
	// Open is the number of the frame whose packets are dissected, or 0 for none.
	Open uint64

	frames   uint64 // frames counts the frames that have been described.
	trace    frametrace.Frame
	received []received
	topics   map[uint64]string // topics is indexed by frametrace.Advice.Key.
}

// A received holds what the decoder has rebuilt for one group. Its slices are owned.
type received struct {
	kind     codec.Kind
	key      parsers.FlowKey // key is that of the first packet.
	flags    uint8
	opened   bool
	keyBytes int
	bodies   [][]byte // bodies has the shared bytes of each span.

	packets, bytes int
	members        []member // members is kept only for the frame that is opened.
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
	g, seg := a.Group, &a.Segment
	if a.Member == 0 {
		r := received{kind: g.Kind, key: seg.Key, flags: g.Flags, opened: g.Opened, keyBytes: len(g.Secrets)}
		for i := range g.Spans {
			r.bodies = append(r.bodies, bytes.Clone(g.Spans[i].Body))
		}
		d.received = append(d.received, r)
	}
	r := &d.received[len(d.received)-1]
	r.packets++
	r.bytes += len(seg.Packet)
	if d.frames+1 != d.Open {
		return
	}
	m := member{key: seg.Key, packet: bytes.Clone(seg.Packet), headers: seg.HeaderLen + seg.TransportLen, payload: bytes.Clone(a.Payload)}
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
		Number: d.frames, Seconds: at.Round(time.Microsecond).Seconds(), Direction: direction.String(), Reason: why.String(),
		BytesFrame: t.Padding + t.Framing + t.Control + t.Literals, Groups: make([]Group, len(d.received)),
	}
	costs := meter{literalCost: t.LiteralCost}
	for i := range f.Groups {
		f.Groups[i] = d.group(i, &costs)
		f.Packets += f.Groups[i].Packets
		f.BytesIn += f.Groups[i].BytesIn
	}
	o := &f.Overhead
	o.Framing, o.Head, o.Padding = float64(t.Framing), costs.add(t.Head), float64(t.Padding)
	if rest := round(float64(t.Control+t.Literals) - costs.shown); t.WorkPadded {
		o.Padding = round(o.Padding + rest)
	} else {
		o.Rounding = rest
	}
	d.trace, d.received = frametrace.Frame{}, nil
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
	m.exact += c.Bits/8 + float64(c.Literals)*m.literalCost
	m.shown = round(m.exact)
	return round(m.shown - before)
}

// round rounds to hundredths. It never returns the negative zero, which would be printed with its sign.
func round(bytes float64) float64 { return float64(int64(math.Round(100*bytes))) / 100 }
