package lane

import (
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec"
	"sheaf/engine/lane/advice"
	"sheaf/engine/lane/lanecore"
	"sheaf/engine/lane/topics"
	"sheaf/engine/observe/logins"
	"sheaf/engine/split"
	"sheaf/internal/base/supersegment"
	"sheaf/parsers"
	"sheaf/tunnel"
)

// An observer passes an epoch's packets to the lane's topic counter, advisor, port finder and table of logins.
// The epoch's mu guards it.
type observer struct {
	scanner  *topics.Scanner
	advisor  *advice.Advisor    // advisor may be nil.
	finder   *advice.PortFinder // finder may be nil.
	logins   *logins.Table      // logins may be nil.
	split    *split.Peer        // split may be nil.
	frames   [2]advice.Frame    // frames describes the current frame of each tunnel.Direction.
	hasMarks bool               // hasMarks is that of the epoch.
}

func newObserver(l *Lane, cfg *aggregate.Config, hasMarks bool) *observer {
	o := &observer{
		scanner:  topics.NewScanner(&l.counters.Topics, cfg.Registry, cfg.TLS),
		advisor:  l.Advisor,
		finder:   l.PortFinder,
		logins:   l.Logins,
		split:    l.Split,
		hasMarks: hasMarks,
	}
	o.scanner.OnSpans = o.receivedSpans
	o.scanner.Count = o.Count
	return o
}

// Count returns the hosts' packets that a packet of a frame stands for. The codec uses it for its statistics too.
func (o *observer) Count(packet []byte) supersegment.Count {
	if o.hasMarks {
		return supersegment.CountMarked(packet)
	}
	return supersegment.Single(packet)
}

// IsSuperseded reports whether the codec may reorder the retained messages of the segment that it is adding.
func (o *observer) IsSuperseded() bool { return o.split != nil && o.split.IsSuperseded() }

func (o *observer) receivedSpans(a *codec.Arrival, payload []byte, spans []parsers.Span, more bool) {
	if a.Member == 0 {
		o.observe(tunnel.Received, &a.Segment, payload, spans, a.Group.Opened)
	}
	if o.logins != nil {
		o.logins.Observe(&logins.Packet{
			Direction: tunnel.Received,
			Segment:   &a.Segment,
			Payload:   payload,
			Spans:     spans,
			Decrypted: a.Group.Opened,
			More:      more,
		})
	}
}

// Sending implements [aggregate.Observer].
func (o *observer) Sending(seg *parsers.Segment, payload []byte, spans []parsers.Span, decrypted bool) {
	o.observe(tunnel.Sent, seg, payload, spans, decrypted)
	o.SendingCopy(seg, payload, spans, decrypted)
}

// SendingCopy is Sending for a packet that costs next to nothing, because another in its frame has the same payload.
func (o *observer) SendingCopy(seg *parsers.Segment, payload []byte, spans []parsers.Span, decrypted bool) {
	if o.logins != nil {
		o.logins.Observe(&logins.Packet{
			Direction: tunnel.Sent,
			Segment:   seg,
			Payload:   payload,
			Spans:     spans,
			Decrypted: decrypted,
		})
	}
}

func (o *observer) observe(
	d tunnel.Direction, seg *parsers.Segment, payload []byte, spans []parsers.Span, decrypted bool,
) {
	if o.advisor != nil {
		o.advisor.Rules().Add(&o.frames[d], seg, payload, spans, decrypted)
	}
	if o.finder != nil {
		o.finder.Add(seg, spans)
	}
}

// Received implements [aggregate.Observer].
func (o *observer) Received(a *codec.Arrival, literalCost float64) { o.scanner.Add(a, literalCost) }

// held returns the memory in use, in bytes.
func (o *observer) held() int { return o.scanner.Held() }

// endFrame completes the statistics of a frame of n bytes. The caller holds mu.
func (e *epoch) endFrame(now time.Duration, d tunnel.Direction, n, packets int) {
	o := e.observer
	if d == tunnel.Received {
		e.lane.counters.Topics.EndFrame()
	}

	if o.advisor != nil {
		path := e.core.Path()
		o.frames[d].Size = n
		o.frames[d].IsReport = packets == 0
		o.advisor.Add(now, d, o.frames[d], advice.Link{
			Stream: e.transport, RTT: path.RTT, ReportDelay: lanecore.ReportDelay(e.lane.Stall, path),
			Thin: e.datagrams != nil && !e.lane.StreamOnly, Reliable: e.overTCP, Split: e.split.agreed,
		})
		o.frames[d] = o.frames[d].Next()
	}
}
