package conncore

import (
	"time"

	"sheaf/internal/core/split/keepalive"
	"sheaf/internal/core/split/stream"
)

// A pinger connects a connection's MQTT keepalive to the link.
//
// The gateways keep pings local only while each knows that the other is alive. A steady heartbeat shows
// that. If all clients ping less often than it would beat, their own packets cause a probe instead, and
// the answer to a ping waits for its result. So does a ping on a connection whose traffic puts the link in doubt.
type pinger struct {
	keepalive.Conn
	link      *Link
	stream    *stream.Stream
	side      keepalive.Host
	pingState keepalive.PingState // pingState is the connection's part in Link.HeartbeatDemand.
	hint      uint16              // hint is the peer's, as Conn knows it.
	traffic   keepalive.Traffic
	inDoubt   bool // inDoubt is set from such a ping until the peer is heard.
}

// isPeerAlive reports whether the gateway may speak for the other host. A client that pings rarely may do so just
// too early to cause a probe. The broker's end pings for longer then, so that the broker still waits for the next.
func (p *pinger) isPeerAlive(now time.Duration) bool {
	l := p.link
	if p.inDoubt {
		return false
	}
	if p.side == keepalive.Broker && l.Session.Extended() && p.PingsRarely(l.Heartbeat) {
		return l.Agreed && now < l.Session.LastHeard()+2*l.Heartbeat
	}
	return l.isAlive(now)
}

// fromHost is [keepalive.Conn.FromHost]. It also reports whether a ping or an answer was taken out.
func (p *pinger) fromHost(now time.Duration, b []byte) (cross, rest []byte, tookPing bool) {
	cross, rest = p.FromHost(now, b)
	tookPing = len(cross)+len(rest) < len(b)
	if tookPing && p.side == keepalive.Client {
		p.verifyLink(now)
	}
	p.sendHint(now)
	if l := p.link; p.side == keepalive.Client && p.pingState.Local && l.HeartbeatInterval() == 0 {
		l.Session.Probe(now+keepalive.ProbeDelay(len(cross) == 0, l.Heartbeat), now-l.Heartbeat)
	}
	return cross, rest, tookPing
}

// toHost is [keepalive.Conn.ToHost].
func (p *pinger) toHost(now time.Duration, b []byte) int {
	if p.Local() {
		p.traffic.Arrived(now)
	}
	return p.ToHost(now, b)
}

// sending records that so many of the host's bytes are about to enter the stream.
func (p *pinger) sending(now time.Duration, bytes int, d stream.Delivery) {
	if d.Kind != stream.Reply { // The host that awaits a reply notices its loss.
		p.traffic.Sent(now, d.Wait, p.stream.Written()+int64(bytes), p.stream.Acknowledged())
	}
}

// verifyLink is called when a ping or an answer is due. If the link is in doubt, that waits for a probe.
func (p *pinger) verifyLink(now time.Duration) {
	if p.isPeerAlive(now) && p.traffic.InDoubt(now, p.Interval(), p.link.Session.LastHeard(), p.stream.Acknowledged()) {
		p.inDoubt = true
		p.link.probe(now)
	}
}

// deadline returns when tick must be called.
func (p *pinger) deadline(now time.Duration) time.Duration { return p.Deadline(p.isPeerAlive(now)) }

// tick runs the timers, and reports whether the host has been silent for too long.
func (p *pinger) tick(now time.Duration) (expired bool) {
	p.PeerHeard(p.link.Session.LastHeard())
	if p.side == keepalive.Broker {
		p.verifyLink(now)
	}
	if p.Tick(now, p.isPeerAlive(now)) {
		return true
	}
	p.sendHint(now)
	return false
}

// sendHint passes the keepalive's hint to the peer, if it has changed.
func (p *pinger) sendHint(now time.Duration) {
	policy := p.link.policy()
	hint, due := p.Hint(policy.Holds())
	p.stream.SetHint(hint)
	switch {
	case due <= now:
		p.stream.Hasten(now, policy.Prompt())
	case due != keepalive.Never: // It has no kind, so the frame that takes it along need not ask for an acknowledgement.
		p.stream.Hasten(now, stream.Delivery{Wait: due - now})
	}
}

// takeHint applies the peer's hint, and reports whether it has changed.
func (p *pinger) takeHint() bool {
	if p.stream.Hint() == p.hint {
		return false
	}
	p.hint = p.stream.Hint()
	p.SetHint(p.hint)
	return true
}

// recount updates the connection's part in the demand for heartbeats.
func (p *pinger) recount(isOpen bool) {
	p.link.HeartbeatDemand.Update(p.side, &p.pingState, keepalive.PingState{Local: p.Local() && isOpen, PingsRarely: p.PingsRarely(p.link.Heartbeat)})
}
