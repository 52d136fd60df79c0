package hold

import (
	"time"

	"sheaf/internal/split/keepalive"
	"sheaf/internal/split/stream"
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
	scanner parsers.Stream
	spans   []parsers.Span
	current stream.Delivery // current is the delivery of the newest message.

	// requests is nil unless the host speaks NATS.
	requests *natsRequests

	awaiting bool          // awaiting is set from a confirmed message until the host receives something.
	answered time.Duration // answered is when that last happened, or 0.
}

// NewFlow returns the flow that the local host of a stream sends.
func (p *Policy) NewFlow(key stream.Key) Flow {
	return Flow{policy: p, key: parsers.FlowKey{Proto: ip.TCP, SrcPort: key.Local.Port(), DstPort: key.Remote.Port()}, current: p.Prompt()}
}

// SetPolicy applies another policy for the same registry to the host's next bytes.
func (f *Flow) SetPolicy(p *Policy) { f.policy = p }

// Received records that the host has been given b from the link. The bytes are borrowed for the call.
func (f *Flow) Received(now time.Duration, b []byte) {
	if f.requests != nil {
		f.requests.scan(now, f.policy, b)
	}
	if f.awaiting {
		f.awaiting, f.answered = false, now
	}
}

// Delivery scans the host's next bytes, which mqtt has already seen, and returns how they must be
// delivered. Of several messages, the most pressing one decides. The last unsent of the host's earlier
// bytes are still waiting for a frame.
func (f *Flow) Delivery(now time.Duration, b []byte, unsent int, mqtt *keepalive.Conn) stream.Delivery {
	p, all := f.policy, stream.Delivery{Wait: stream.Never}
	f.spans = f.scanner.ScanInner(p.registry, &f.key, b, f.spans[:0])
	for i := range f.spans {
		span := &f.spans[i]
		isNATS := span.Protocol == p.nats && span.Protocol != parsers.Opaque
		if isNATS && f.requests == nil {
			f.requests = newNATSRequests(f.key)
		}
		switch {
		case span.Protocol == parsers.Opaque:
			f.current = p.Prompt()
		case mqtt.LeftQuietly() && i == len(f.spans)-1:
			f.current = f.Close(mqtt)
		case span.Front == parsers.FrontCut: // The topic is not known yet. The rest will decide.
			f.current = stream.Delivery{Wait: max(p.settings.ConfirmWindow, p.settings.Burst), Kind: stream.OneWay}
		case span.Front.Identifies(span.At):
			f.current = f.pace(now, p.message(span, b[:span.Len], f.current))
			if isNATS && f.requests.isReply(now, span, b[:span.Len]) {
				f.current = stream.Delivery{Wait: min(f.current.Wait, p.settings.Burst), Kind: stream.Reply}
			}
		}
		// The other host waits for the rest of a message that has begun to cross, and no ping fits in.
		if i == 0 && span.At > unsent {
			all.Wait = p.settings.Burst
		}
		all.Wait, all.Kind = min(all.Wait, f.current.Wait), max(all.Kind, f.current.Kind)
		b = b[span.Len:]
	}
	if all.Kind == stream.Request && mqtt.AtLimit() {
		all.Wait = min(all.Wait, p.settings.Burst)
	}
	clear(f.spans)
	if cap(f.spans) > maxIdleSpans {
		f.spans = nil
	}
	return all
}

// maxIdleSpans is the longest list of spans that a flow keeps between calls.
const maxIdleSpans = 4

// pace shortens the wait of a confirmed message whose sender seems to have waited for the reply to
// the previous one. A window may delay such a sender, but must not limit its rate.
func (f *Flow) pace(now time.Duration, d stream.Delivery) stream.Delivery {
	if d.Kind != stream.Request {
		return d
	}
	f.awaiting = true
	if f.answered > 0 && now-f.answered < blockedGap {
		d.Wait = min(d.Wait, f.policy.settings.Burst)
	}
	return d
}

// Close returns the delivery of the host's end of file or reset.
func (f *Flow) Close(mqtt *keepalive.Conn) stream.Delivery {
	if mqtt.LeftQuietly() {
		return stream.Delivery{Wait: quietClose, Kind: stream.OneWay}
	}
	return f.policy.Prompt()
}
