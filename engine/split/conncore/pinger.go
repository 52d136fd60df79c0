package conncore

import (
	"cmp"
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

// A Pinger connects a connection's MQTT keepalive to the link.
//
// The gateways keep pings local only while each knows that the other is alive. A steady heartbeat shows
// that. If all clients ping less often than it would beat, their own packets cause a probe instead, and
// the answer to a ping waits for its result. So does a ping on a connection whose traffic puts the link in doubt,
// unless a NAT can explain that doubt (doubt.go).
//
// A [Conn] has one. Replay's model of split mode uses it without a Conn.
type Pinger struct {
	keepalive.Conn
	link      *Link
	stream    *stream.Stream
	side      keepalive.Host
	pingState keepalive.PingState // pingState is the connection's part in Link.HeartbeatDemand.
	hint      uint16              // hint is the peer's, as Conn knows it.
	hasHinted bool                // hasHinted is set once this end's hint has been set. Until then, a Repeater may own it.
	traffic   keepalive.Traffic
	inDoubt   bool // inDoubt is set from such a ping until the peer is heard.
	assumed   assumedPings
}

// NewPinger returns the Pinger of a connection whose host at this end is side.
func NewPinger(link *Link, side keepalive.Host) Pinger {
	return Pinger{Conn: keepalive.New(side), link: link, side: side}
}

// Attach sets the connection's stream. It must be called before FromHost, Sending or VerifyLink.
func (p *Pinger) Attach(s *stream.Stream) { p.stream = s }

// isPeerAlive reports whether the gateway may speak for the other host. A client that pings rarely may do so just
// too early to cause a probe. The broker's end pings for longer then, so that the broker still waits for the next.
func (p *Pinger) isPeerAlive(now time.Duration) bool {
	l := p.link
	if p.inDoubt {
		return false
	}
	if p.side == keepalive.Broker && p.PingsRarely(l.Heartbeat) {
		return l.Agreed && now < l.Session.LastHeard()+2*l.Heartbeat
	}
	return l.isAlive(now)
}

// FromHost is [keepalive.Conn.FromHost]. It also reports whether a ping or an answer was taken out.
func (p *Pinger) FromHost(now time.Duration, b []byte) (cross, rest []byte, tookPing bool) {
	cross, rest = p.Conn.FromHost(now, b)
	tookPing = len(cross)+len(rest) < len(b)
	if tookPing && p.side == keepalive.Client {
		p.VerifyLink(now)
	}
	p.sendHint(now)
	if l := p.link; p.side == keepalive.Client && p.pingState.Local && l.HeartbeatInterval() == 0 {
		l.Session.Probe(now+keepalive.ProbeDelay(len(cross) == 0, l.Heartbeat), now-l.Heartbeat)
	}
	return cross, rest, tookPing
}

// ToHost is [keepalive.Conn.ToHost].
func (p *Pinger) ToHost(now time.Duration, b []byte) int {
	wasLocal := p.Local()
	before := p.Delivered()
	n := p.Conn.ToHost(now, b)

	// A listener expects only publishes. Replies also stop if a NAT drops the packets that they would answer.
	isExpected := !p.link.IsListener || p.Delivered() != before
	if wasLocal && isExpected {
		p.traffic.Arrived(now)
	}
	return n
}

// Sending records that so many of the host's bytes are about to enter the stream.
func (p *Pinger) Sending(now time.Duration, bytes int, d stream.Delivery) {
	if d.Kind != stream.Reply { // The host that awaits a reply notices its loss.
		p.traffic.Sent(now, d.Wait, p.stream.Written()+int64(bytes), p.stream.Acknowledged())
	}
}

// maxCutWait returns how long the rest of a write may wait that has filled the stream. A full stream sends its bytes at
// once, even if they end inside a message. No ping fits in there, so the rest must arrive before the broker gives up
// after 1.5 keepalives. Sending it sooner would cost a busy connection up to three more packets for each 16 kB:
// the rest, its credit, and the acknowledgement of that credit.
func (p *Pinger) maxCutWait() time.Duration { return cmp.Or(p.Interval(), stream.Never) }

// FINDelivery returns the delivery of the host's FIN. After a DISCONNECT, the FIN tells the broker nothing new.
func (p *Pinger) FINDelivery() stream.Delivery {
	if p.side == keepalive.Client && p.Left() && p.link.Drains == 0 {
		return p.link.policy().Goodbye()
	}
	return p.link.policy().Prompt()
}

// VerifyLink is called when a ping or an answer is due. If the link is in doubt, it probes the peer.
func (p *Pinger) VerifyLink(now time.Duration) {
	doubt := p.traffic.Doubt(now, p.Interval(), p.link.Session.LastHeard(), p.stream.Acknowledged())
	if doubt != keepalive.NoDoubt && p.isPeerAlive(now) {
		p.inDoubt = p.link.awaitsProbe(doubt)
		p.link.probe(now)
	}
}

// Revive ends the doubt about the link. It must be called when [Link.Heard] reports true.
func (p *Pinger) Revive() { p.inDoubt = false }

// deadline returns when tick must be called.
func (p *Pinger) deadline(now time.Duration) time.Duration { return p.Deadline(p.isPeerAlive(now)) }

// tick runs the timers, and reports whether the host has been silent for too long.
func (p *Pinger) tick(now time.Duration) (expired bool) {
	p.PeerHeard(p.link.Session.LastHeard())
	if p.side == keepalive.Broker {
		p.VerifyLink(now)
	}
	if p.Tick(now, p.isPeerAlive(now)) {
		return true
	}
	p.sendHint(now)
	return false
}

// sendHint passes the keepalive's hint to the peer, if it has changed.
func (p *Pinger) sendHint(now time.Duration) {
	policy := p.link.policy()
	hint, due := p.Hint(policy.Holds())
	if hint == 0 && !p.hasHinted {
		return
	}
	p.hasHinted = true
	p.stream.SetHint(hint)
	switch {
	case due <= now:
		p.stream.Hasten(now, policy.Prompt())
	case due != keepalive.Never:
		// It has no kind, so the frame that takes it along need not ask for an acknowledgement.
		p.stream.Hasten(now, stream.Delivery{Wait: due - now})
	}
}

// takeHint applies the peer's hint, and reports whether it has changed.
func (p *Pinger) takeHint() bool {
	if p.stream.Hint() == p.hint {
		return false
	}
	p.hint = p.stream.Hint()
	p.SetHint(p.hint)
	p.assumed.restart()
	return true
}

// countAssumed counts the pings that the client's gateway has answered. The broker must have got all bytes that have arrived.
func (p *Pinger) countAssumed() {
	if limit := p.UnreportedSilence(); limit != 0 && !p.stream.PeerClosed() {
		p.assumed.update(p.link, limit, p.Arrived())
	}
}

// Recount updates the connection's part in the demand for heartbeats.
// The argument reports whether the connection is open and its pings stay off the link.
func (p *Pinger) Recount(isLocal bool) {
	p.link.HeartbeatDemand.Update(p.side, &p.pingState, keepalive.PingState{
		Local:       isLocal,
		PingsRarely: p.PingsRarely(p.link.Heartbeat),
	})
}
