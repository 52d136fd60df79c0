package pathrace

import (
	"net/netip"
	"slices"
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
	s.discardStaleOf(client)
}

// discardStale drops the bytes that devices on the direct path have left in a tunnel that is down. It first resets the
// tunnel connections that those devices have closed, which would otherwise go on delivering.
func (s *Server) discardStale() {
	for _, client := range s.clientsWithStaleBytes() {
		s.discardStaleOf(client)
	}
}

// clientsWithStaleBytes lists the clients for which discardStaleOf may have something to do.
func (s *Server) clientsWithStaleBytes() (clients []netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.history.down {
		return nil
	}
	for client, d := range s.history.devices {
		if d.hasStaleLeftover() || slices.ContainsFunc(s.conns.byClient[client], s.isSuperseded) {
			clients = append(clients, client)
		}
	}
	return clients
}

// discardStaleOf is discardStale for one client.
func (s *Server) discardStaleOf(client netip.Addr) {
	superseded, hasLeftover := s.takeStale(client)
	for _, c := range superseded {
		c.resetTunnelLeg(c.chosen)
		c.cancel()
	}
	if hasLeftover {
		s.cfg.Tunnel.DiscardUnsent(client, s.cfg.Address)
	}
}

// takeStale returns the connections that discardStaleOf must reset, and whether it must drop the client's bytes.
// It returns each of them only once.
func (s *Server) takeStale(client netip.Addr) (superseded []*conn, hasLeftover bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.history.down {
		return nil, false
	}
	for _, c := range s.conns.byClient[client] {
		if s.isSuperseded(c) {
			c.path = pathEnded
			superseded = append(superseded, c)
		}
	}
	return superseded, s.history.takeStale(client)
}

// isSuperseded reports whether a client has closed a connection in the tunnel, and has connected directly since that
// connection began. The caller holds mu.
func (s *Server) isSuperseded(c *conn) bool {
	isClosing := c.path == pathTunnel && c.hasClientEnded.Load() && !c.isConfined.Load()
	return isClosing && s.history.hasGoneDirectSince(c.client.Addr(), c.began)
}
