package hold

import (
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/oneway"
	"sheaf/engine/split/stream"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

// blockedGap is how soon after receiving bytes a host must send its next confirmed message to count
// as having waited for them. It covers a LAN's round trip and a small device's processing.
const blockedGap = 50 * time.Millisecond

// A Flow applies a Policy to what one host sends on one connection. It must not be copied once in use.
type Flow struct {
	policy  *Policy
	key     parsers.FlowKey
	scanner scanner
	spans   []parsers.Span
	current stream.Delivery // current is the delivery of the newest message.

	// requests is nil unless the host speaks NATS.
	requests *natsRequests
	socket   socketType
	oneWay   oneway.Conn
	// mayBeUrgent is set if the newest message has an urgent or unknown topic. It is only kept up while oneWay follows.
	mayBeUrgent bool

	hasRequested bool          // hasRequested is set by the host's first confirmed message.
	answered     time.Duration // answered is when the host has last received something since then, or 0.

	qos uint8 // qos is that of the newest message, if it is an MQTT PUBLISH.
	// isRedelivery is set while the current message is an MQTT duplicate, as any lost connection causes them.
	isRedelivery bool
	slots        slots
	silence      silence
	roundTrip    time.Duration

	host       netip.Addr
	repeats    *Repeats  // repeats is nil unless Watch was called.
	source     *source   // source is that of the newest message, until its payload begins.
	unanswered []*source // unanswered are those that have sent since the host last received something.
	repeated   int

	other    netip.Addr    // other is the address of the other host.
	retained *RetainedList // retained is nil unless ListRetained was called.
}

// maxUnanswered bounds Flow.unanswered. Further sources count as getting no reply.
const maxUnanswered = 32

// NewFlow returns the flow that the local host of a stream sends.
func (p *Policy) NewFlow(key stream.Key) Flow {
	return Flow{
		policy: p, host: key.Local.Addr(), other: key.Remote.Addr(), current: p.Prompt(),
		key: parsers.FlowKey{Proto: ip.TCP, SrcPort: key.Local.Port(), DstPort: key.Remote.Port()},
	}
}

// SetPolicy applies another policy for the same registry to the host's next bytes.
func (f *Flow) SetPolicy(p *Policy) { f.policy = p }

// SetRoundTrip gives the flow the link's current round-trip time.
func (f *Flow) SetRoundTrip(rtt time.Duration) { f.roundTrip = rtt }

// SetSentAt gives the flow the result of [stream.Stream.SentAt]. It is called before Delivery and Received.
func (f *Flow) SetSentAt(at time.Duration) {
	f.slots.sent(at)
	f.silence.sent(at)
}

// Covered records that a keepalive stays off the link, because the peer repeats it. SetSentAt is called first.
func (f *Flow) Covered(now time.Duration) {
	f.silence.since = now
	f.silence.beatAt = now
}

// Watch makes the flow look for repeated messages, together with the other flows that use r.
func (f *Flow) Watch(r *Repeats) { f.repeats = r }

// TakeRepeated returns how many repeats the flow has proven since the last call. It leaves out those
// that [keepalive.Conn.Resent] counts.
func (f *Flow) TakeRepeated() int {
	n := f.repeated
	f.repeated = 0
	return n
}

// Received records that the host has been given b from the link, which mqtt has already seen.
// The bytes are borrowed for the call.
func (f *Flow) Received(now time.Duration, b []byte, mqtt *keepalive.Conn) {
	f.slots.follow(now, mqtt.InFlight())
	f.silence.handshake.Received(b)
	f.oneWay.Received(now, b)
	if f.requests != nil {
		f.requests.scan(now, f.policy, b)
	}
	// Any bytes may be the ones that the host waits for. A reply can follow other messages, or have
	// several steps, as at QoS 2.
	if f.hasRequested {
		f.answered = now
	}
	for _, s := range f.unanswered {
		if s.last.answeredAt == 0 {
			s.last.answeredAt = now
		}
	}
	f.unanswered = f.unanswered[:0]
}

// Delivery scans the host's next bytes, which mqtt has already seen, and returns how they must be
// delivered. Of several messages, the most pressing one decides. The last unsent of the host's earlier
// bytes are still waiting for a frame.
func (f *Flow) Delivery(now time.Duration, b []byte, unsent int, mqtt *keepalive.Conn) stream.Delivery {
	p := f.policy
	all := stream.Delivery{Wait: stream.Never}
	f.silence.wrote(b)
	f.socket.sent(b)
	isOneWay := f.oneWay.Sent(now, b)
	f.spans = f.scanner.scan(p.registry, &f.key, b, f.spans[:0])
	for i := range f.spans {
		span := &f.spans[i]
		d := f.spanDelivery(now, span, b[:span.Len], mqtt)
		// The other host waits for the rest of a message that has begun to cross, and no ping fits in.
		if i == 0 && span.At > unsent {
			all.Wait = p.settings.Burst
		}
		all.Wait = min(all.Wait, d.Wait)
		all.Kind = max(all.Kind, d.Kind)
		isOneWay = isOneWay && !f.mayBeUrgent
		b = b[span.Len:]
	}
	all.Wait = min(all.Wait, max(f.silence.maxWait(now, f.roundTrip), p.settings.Burst))
	f.slots.follow(now, mqtt.InFlight())
	if all.Kind == stream.Request && mqtt.AtLimit() {
		all.Wait = min(all.Wait, p.settings.Burst)
	}
	if isOneWay {
		all = f.withoutRequest(now, all)
	}
	if f.retained != nil {
		f.retained.set(f.spans, f.other)
	}
	clear(f.spans)
	if cap(f.spans) > maxIdleSpans {
		f.spans = nil
	}
	return all
}

// HasSmallMessages reports whether the last Delivery has seen a message that is too small for joined segments.
func (f *Flow) HasSmallMessages() bool {
	return f.scanner.shortest > 0 && f.scanner.shortest < stream.MinJoinedMessage
}

// withoutRequest returns the delivery of messages that the connection has shown to be one-way. They wait no longer
// than they would as requests. They also stay requests if a late repair could make the other host time out.
func (f *Flow) withoutRequest(now time.Duration, d stream.Delivery) stream.Delivery {
	reveal, ok := f.silence.maxReveal(now+d.Wait, f.roundTrip)
	if !ok {
		return d
	}
	return stream.Delivery{Wait: d.Wait, Kind: stream.OneWay, MaxReveal: reveal}
}

// spanDelivery returns the delivery of the flow's next span, whose bytes are b.
func (f *Flow) spanDelivery(now time.Duration, span *parsers.Span, b []byte, mqtt *keepalive.Conn) stream.Delivery {
	p := f.policy
	if r := p.role(span); r == heartbeat || r == ping {
		return f.keepaliveDelivery(now, r) // It leaves f.current alone, because a heartbeat can interrupt a message.
	}
	if span.Class == parsers.ClassUrgent {
		f.silence.beatAt = now
	}
	isNATS := span.Protocol == p.nats && span.Protocol != parsers.Opaque
	if isNATS && f.requests == nil {
		f.requests = newNATSRequests(f.key)
	}
	if span.At == 0 {
		f.qos = p.qos(span, b[0])
		f.isRedelivery = f.qos > 0 && b[0]&flagDup != 0
	}
	switch {
	case span.Protocol == parsers.Opaque:
		f.current = p.Prompt()
	case span.Front == parsers.FrontCut: // The topic is not known yet. The rest will decide.
		f.current = stream.Delivery{Wait: max(p.settings.ConfirmWindow, p.settings.Burst), Kind: stream.OneWay}
	case span.Front.Identifies(span.At):
		f.current = f.pace(now, p.message(f.role(span), span, b, f.current), mqtt.Limit())
		if isNATS && f.requests.isReply(now, span, b) {
			f.current = stream.Delivery{Wait: min(f.current.Wait, p.settings.Burst), Kind: stream.Reply}
		}
	}
	if f.oneWay.IsFollowed() {
		f.noteTopic(span, b)
	}
	if f.repeats != nil && p.settings.ConfirmWindow >= keepalive.MinRetry && mqtt.Resent() == 0 {
		f.watch(now, span, b)
	}
	return f.current
}

// noteTopic updates mayBeUrgent with the flow's next span, whose bytes are b.
func (f *Flow) noteTopic(span *parsers.Span, b []byte) {
	p := f.policy
	switch {
	case span.Front == parsers.FrontCut: // The rest will decide.
		f.mayBeUrgent = false
	case span.Protocol == parsers.Opaque, span.Front.Identifies(span.At) && p.role(span) != continued:
		f.mayBeUrgent = p.mayBeUrgent(span, b)
	}
}

// role is like [Policy.role], with what the host's handshake has shown.
func (f *Flow) role(span *parsers.Span) role {
	switch r := f.policy.role(span); {
	case r == bySocketType && f.socket.isOneWay:
		return oneWay
	case r == byReplyTo && f.requests.isLeaf():
		return byLeafReplyTo
	default:
		return r
	}
}

// keepaliveDelivery returns the delivery of a heartbeat or a ping. Its kind is Reply, so that a loss is repaired soon,
// and the peer's heartbeats can travel with the acknowledgement without asking for another.
func (f *Flow) keepaliveDelivery(now time.Duration, r role) stream.Delivery {
	limit := maxHeartbeatWait
	if r == ping {
		limit = min(f.policy.settings.ConfirmWindow, maxPingWait-2*f.roundTrip)
	}
	wait := min(f.silence.beat(now), limit)
	return stream.Delivery{Wait: max(wait, f.policy.settings.Burst), Kind: stream.Reply}
}

// maxIdleSpans is the longest list of spans that a flow keeps between calls.
const maxIdleSpans = 4

// pace shortens the wait of a confirmed message whose sender seems to have waited for the reply to
// the previous one, or will soon have limit messages in flight. A window may delay such a sender, but
// must not limit its rate.
func (f *Flow) pace(now time.Duration, d stream.Delivery, limit int) stream.Delivery {
	if d.Kind != stream.Request {
		return d
	}
	f.hasRequested = true
	burst := f.policy.settings.Burst
	if f.qos > 0 {
		linkTime := time.Duration(f.qos) * f.roundTrip // QoS 2 takes two round trips.
		if burst > adaptiveBurst {
			linkTime += time.Duration(2*f.qos-1) * burst // Each of the replies waits too.
		}
		wait := f.slots.take(now, limit, int(f.qos), linkTime)
		d.Wait = min(d.Wait, max(wait, burst))
	}
	if f.wasBlocked(now) {
		d.Wait = min(d.Wait, burst)
	}
	return d
}

// wasBlocked reports whether a host that sends now seems to have waited for a reply.
func (f *Flow) wasBlocked(now time.Duration) bool {
	return f.answered > 0 && now-f.answered < blockedGap
}

// watch shows the first payload bytes of each confirmed message to its source, and shortens the
// message's wait if that source is on trial. The span's bytes are b.
func (f *Flow) watch(now time.Duration, span *parsers.Span, b []byte) {
	p := f.policy
	if f.current.Kind != stream.Request || f.isRedelivery {
		return
	}
	if span.Front.Identifies(span.At) && p.role(span) != continued {
		f.source = f.repeats.find(now, sourceKey{f.host, span.Key}, p.settings.ConfirmWindow)
	}
	s := f.source
	if s == nil || span.Body == span.Len {
		return
	}
	f.source = nil
	f.repeated += s.observe(sample{
		at: now, payload: hashPayload(span, b), held: f.current.Wait >= keepalive.MinRetry, blocked: f.wasBlocked(now),
	})
	if s.onTrial() {
		f.current.Wait = min(f.current.Wait, p.settings.Burst)
	}
	if len(f.unanswered) < maxUnanswered && !slices.Contains(f.unanswered, s) {
		f.unanswered = append(f.unanswered, s)
	}
}
