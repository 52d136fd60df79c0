package pathrace

import (
	"net/netip"
	"time"
)

// This file keeps a device's old bytes from arriving behind its newer ones. A stale reading would replace the current
// one, and a stale login would take over the session.
//
// Bytes are discarded only once the device has connected directly while the tunnel is down. Until then, the tunnel may
// still return and deliver them in order.

// resetTunnelLeg resets a tunnel leg, and records a leftover if some of the leg's bytes are still unacknowledged.
func (c *conn) resetTunnelLeg(l *leg) {
	if l.isReset.Swap(true) {
		return
	}
	hasBytes := l.stream.Unacknowledged() > 0
	l.stream.Reset()
	if hasBytes {
		c.server.noteLeftover(c.client.Addr(), c.began)
	}
}

// noteLeftover records that the tunnel may still deliver bytes of a client's connection that began at the given time.
func (s *Server) noteLeftover(client netip.Addr, began time.Duration) {
	s.mu.Lock()
	s.history.leave(s.now(), client, began)
	s.mu.Unlock()
	s.discardStale()
}

// discardStale drops the bytes that devices on the direct path have left in a tunnel that is down. It first resets the
// tunnel connections that those devices have closed, which would otherwise go on delivering.
func (s *Server) discardStale() {
	superseded, clients := s.takeStale()
	for _, c := range superseded {
		c.resetTunnelLeg(c.chosen)
		c.cancel()
	}
	for _, client := range clients {
		s.cfg.Tunnel.DiscardUnsent(client, s.cfg.Address)
	}
}

// takeStale returns the connections that discardStale must reset, and the clients whose bytes it must drop.
// It returns each of them only once.
func (s *Server) takeStale() (superseded []*conn, clients []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.history.down {
		return nil, nil
	}
	for c := range s.conns {
		isClosing := c.path == pathTunnel && c.hasClientEnded.Load() && !c.isConfined.Load()
		if isClosing && s.history.hasGoneDirectSince(c.client.Addr(), c.began) {
			c.path = pathEnded
			superseded = append(superseded, c)
		}
	}
	return superseded, s.history.takeStale()
}
