package engine

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/adoption/steer"
	"sheaf/engine/internal/packet/layer4"
	"sheaf/engine/internal/routing/peers"
	"sheaf/netstack"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// This file has the packet paths' part in the connections that a site opens to adopted servers in packet mode.

// carryPacketLegs sends the packets of the connections that the site opens in packet mode, until their stack is closed.
func (g *Gateway) carryPacketLegs() {
	if g.steering == nil {
		return
	}
	if stack := g.steering.packets.AwaitStack(); stack != nil {
		_ = g.outbound.run(input{stack, fromDetour}) // The port fails only when it is closed.
	}
}

// nextHop implements [detour]. A packet without a route may be for an adopted server.
func (s *steering) nextHop(now time.Duration, from origin, h ip.Header, route *peers.Route) (*peers.Peer, turn) {
	if from == fromDetour { // An outage causes no ICMP error, because the client's connection is another one.
		if hub := s.hubs.InUse(); hub != nil {
			return hub, asOwn
		}
		return nil, consumed
	}
	if route != nil {
		return route.NextHop, onward
	}
	switch s.Route(now, &h) {
	case steer.Taken:
		return nil, consumed
	case steer.ToStack:
		s.split.NoteClose(&h, streamsOf(s.hubs.InUse()))
		s.hosts.Input([][]byte{h.Packet})
		return nil, consumed
	case steer.ToHub:
		return s.hubs.InUse(), onward
	}
	return nil, onward
}

// maySend implements [detour]. A hub may also send an adopted server's segments, and ICMP errors about segments for one.
func (s *steering) maySend(p *peers.Peer, h ip.Header, isAllowed bool) bool {
	if isAllowed {
		return true
	}
	server, _, ok := layer4.ConnectionOf(&h)
	return ok && s.Has(server) && s.hubs.Has(p)
}

// divert implements [detour] for the packets from adopted servers.
func (s *steering) divert(now time.Duration, from *peers.Peer, packets [][]byte) [][]byte {
	if !s.HasServers() || !s.hubs.Has(from) {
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
func (s *steering) take(now time.Duration, hub *peers.Peer, h *ip.Header) bool {
	server, client, ok := layer4.ConnectionOf(h)
	if !ok {
		return false
	}
	if s.packets.Take(server, client, h.Packet) {
		return true
	}
	flags := layer4.TCPFlags(h)
	if s.IsForHost(server, client, flags) {
		return false
	}
	if flags.Contains(header.TCPFlagAck) && !flags.Contains(header.TCPFlagRst) {
		reset := netstack.AppendReset(nil, client, server, header.TCP(h.Payload()).AckNumber())
		hub.Lanes[tunnel.ClassMessages].Enqueue(now, reset)
	}
	return true
}
