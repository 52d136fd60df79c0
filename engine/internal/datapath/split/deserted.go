package split

import (
	"net/netip"

	"sheaf/internal/core/split/keepalive"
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
