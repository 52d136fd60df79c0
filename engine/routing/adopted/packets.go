package adopted

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/adoption/steer"
	"sheaf/engine/packet/layer4"
	"sheaf/engine/routing/peers"
	"sheaf/engine/split"
	"sheaf/engine/split/conntrack"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// This file has the part of a [Steering] that packets pass. All packets are borrowed for the call.

// HubInUse returns the hub that gets the packets of the site's own connections, or nil.
func (s *Steering) HubInUse() *peers.Peer { return s.cfg.Hubs.InUse() }

// NextHop returns the hub for an outbound packet that has no route, or nil. It also reports whether it has consumed the
// packet.
func (s *Steering) NextHop(now time.Duration, h *ip.Header) (hub *peers.Peer, isConsumed bool) {
	switch s.Route(now, h) {
	case steer.Taken:
		return nil, true
	case steer.ToStack:
		var streams *split.Peer
		if hub := s.HubInUse(); hub != nil {
			streams = hub.Split
		}
		s.cfg.Streams.Observe(h, streams)
		s.cfg.Hosts.Input([][]byte{h.Packet})
		return nil, true
	case steer.ToHub:
		return s.HubInUse(), false
	}
	return nil, false
}

// IsHubsReply reports whether a peer is a hub, and its packet is an adopted server's segment or an ICMP error about a
// segment for one.
func (s *Steering) IsHubsReply(p *peers.Peer, h *ip.Header) bool {
	server, _, ok := layer4.ConnectionOf(h)
	return ok && s.Has(server) && s.cfg.Hubs.Has(p)
}

// Divert consumes the packets from adopted servers that are not for a host. It returns the others in order, reusing
// the slice.
func (s *Steering) Divert(now time.Duration, from *peers.Peer, packets [][]byte) [][]byte {
	if !s.HasServers() || !s.cfg.Hubs.Has(from) {
		return packets
	}

	others := packets[:0]
	var h ip.Header
	for _, packet := range packets {
		if h.Parse(packet) != nil || !s.take(now, from, &h) {
			others = append(others, packet)
		}
	}
	return others
}

// take reports whether it has consumed a hub's packet. A segment for a connection that has ended gets a reset.
func (s *Steering) take(now time.Duration, hub *peers.Peer, h *ip.Header) bool {
	server, client, ok := layer4.ConnectionOf(h)
	if !ok {
		return false
	}
	if s.Packets.Take(server, client, h.Packet) {
		return true
	}

	flags := layer4.TCPFlags(h)
	if s.IsForHost(server, client, flags) {
		return false
	}

	if s.IsOrphanedGuest(server, client) { // The guest's answer has the sequence number for its reset.
		s.ports.Write(tcpsegment.AppendSYN(nil, server, client, true))
	}
	if flags.Contains(header.TCPFlagAck) && !flags.Contains(header.TCPFlagRst) {
		reset := netstack.AppendReset(nil, client, server, header.TCP(h.Payload()).AckNumber())
		hub.Lanes[tunnel.ClassMessages].Enqueue(now, reset)
	}
	return true
}

// ResetLeg resets a connection in packet mode if the site itself has opened it, and reports whether it has. The relay
// passes the reset on to the client.
func (s *Steering) ResetLeg(c conntrack.Conn) bool {
	if !s.Packets.Take(c.Remote, c.Local, netstack.AppendReset(nil, c.Remote, c.Local, c.LocalExpects)) {
		return false
	}
	s.ports.Send(netstack.AppendReset(nil, c.Local, c.Remote, c.RemoteExpects))
	return true
}
