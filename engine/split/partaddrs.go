package split

import (
	"net/netip"

	"sheaf/engine/split/keepalive"
	"sheaf/internal/base/carryover"
)

// ServerOf returns the server of a relay's base, or the zero value unless that base is a stream of split mode.
func ServerOf(base carryover.Part) (server netip.AddrPort) {
	if p, isStream := base.(connPart); isStream {
		p.conn.peer.mu.Lock()
		defer p.conn.peer.mu.Unlock()
		_, server = p.addrs()
	}
	return server
}

// addrs returns the addresses as this end's hosts know them. The caller holds the peer's lock.
func (p connPart) addrs() (client, server netip.AddrPort) {
	c := p.conn
	key := c.stream.Key()
	if c.side == keepalive.Broker {
		return c.peer.remoteOf(key), key.Local
	}
	return key.Local, c.peer.remoteOf(key)
}
