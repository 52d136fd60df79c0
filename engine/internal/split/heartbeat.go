package split

import (
	"time"

	"sheaf/internal/split/keepalive"
)

// The gateways keep MQTT's pings local only while each knows that the other is alive. A steady
// heartbeat shows that. If all clients ping less often than it would beat, their own packets cause a
// probe instead, and the answer to a ping waits for its result.

// alive reports whether the peer is known to be alive. The caller holds mu.
func (p *Peer) alive(now time.Duration) bool {
	return p.agreed && now < p.session.LastHeard()+p.heartbeat*3/2
}

// isPeerAlive is like [Peer.alive] for one connection. A client that pings rarely may do so just too
// early to cause a probe. The broker's end pings for longer then, so that the broker still waits for the next.
func (c *conn) isPeerAlive(now time.Duration) bool {
	p := c.peer
	if c.side == keepalive.Broker && p.session.Extended() && c.mqtt.PingsRarely(p.heartbeat) {
		return p.agreed && now < p.session.LastHeard()+2*p.heartbeat
	}
	return p.alive(now)
}

// revive lets the connections resume their pings and answers. The caller holds mu.
func (p *Peer) revive(now time.Duration) {
	for _, c := range p.conns {
		if c.mqtt.Local() {
			c.schedule(now)
			signal(c.readable)
		}
	}
}

// heartbeatInterval returns how long the peer may be silent before it is asked, or 0 for no limit.
// The caller holds mu.
func (p *Peer) heartbeatInterval() time.Duration {
	o := p.proxy.options.Load()
	followClients := o != nil && o.FollowClients && p.session.Extended()
	return p.census.Interval(p.heartbeat, followClients)
}

// recount updates the connection's part in the peer's census.
func (c *conn) recount() {
	p := c.peer
	p.census.Update(c.side, &c.standing, keepalive.Standing{Local: c.mqtt.Local() && !c.aborted, PingsRarely: c.mqtt.PingsRarely(p.heartbeat)})
}

// probePeer stands in for the heartbeat when a client sends.
func (c *conn) probePeer(now time.Duration, isPing bool) {
	if p := c.peer; c.side == keepalive.Client && c.standing.Local && p.heartbeatInterval() == 0 {
		p.session.Probe(now+keepalive.ProbeDelay(isPing, p.heartbeat), now-p.heartbeat)
	}
}
