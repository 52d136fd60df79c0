package split

import (
	"net/netip"
	"time"

	"sheaf/engine/split/keepalive"
)

// This file serves a hub that ends the connections which a site's devices have deserted for the direct path.

// awaitsClient reports whether a server at this end keeps a connection for a client behind the peer.
// A connection that its client has ended does not count, because a reset would only cut off its last bytes.
func (c *conn) awaitsClient(server netip.AddrPort) bool {
	return c.side == keepalive.Broker && c.stream.Key().Local == server && !c.core.IsAborted() && !c.stream.PeerClosed()
}

// HasClients reports whether the peer's clients have a connection to a server at this end. The peer may be nil.
func (p *Peer) HasClients(server netip.AddrPort) bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		if c.awaitsClient(server) {
			return true
		}
	}
	return false
}

// ResetClients resets the connections that HasClients looks for, and returns their number. The peer may be nil.
func (p *Peer) ResetClients(server netip.AddrPort) (n int) {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.now()
	for _, c := range p.conns {
		if c.awaitsClient(server) {
			c.core.Reset(now)
			c.wake()
			n++
		}
	}
	p.update(now)
	return n
}

// HeartbeatOverdue returns for how long the heartbeat of a peer with clients has been overdue, or zero. This end asks for
// an answer only later. The peer may be nil.
func (p *Peer) HeartbeatOverdue() time.Duration {
	if p == nil {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := &p.link
	if !l.Agreed || l.HeartbeatInterval() == 0 {
		return 0
	}
	due := l.Session.LastHeard() + keepalive.Heartbeat(keepalive.Client, l.Heartbeat) + l.ReplyTime()
	return max(0, p.now()-due)
}
