package engine

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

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
		_ = g.outbound.run(input{stack, fromPacketLeg}) // The port fails only when it is closed.
	}
}

// divert consumes the packets from adopted servers that are not for a host. It returns the others in order, reusing
// the slice. The packets are borrowed until it returns. The receiver may be nil.
func (s *steering) divert(now time.Duration, from *peers.Peer, packets [][]byte) [][]byte {
	if !s.site().HasServers() || !s.isHub(from) {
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
