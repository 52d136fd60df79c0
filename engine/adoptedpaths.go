package engine

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/layer4"
	"sheaf/engine/internal/pathrace"
	"sheaf/engine/internal/peers"
	"sheaf/engine/internal/probe"
	"sheaf/engine/internal/split"
	"sheaf/netstack"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// This file gives a site the two ways to an adopted server, between which package pathrace chooses.

// A directPort is a steering port whose host lets the gateway itself connect to a steered server.
type directPort interface {
	DialDirect(ctx context.Context, server netip.AddrPort) (net.Conn, error)
}

// directKeepalive replaces a device's own TCP keepalives, which end in the gateway. It keeps a NAT's mapping open, and
// outlasts a gap of a quarter of an hour.
var directKeepalive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Minute, Interval: time.Minute, Count: 15}

// pathsTo returns the ways to a server, or false if the gateway cannot end the connections to it.
func (g *Gateway) pathsTo(server netip.AddrPort) (pathrace.Config, bool) {
	port, canDial := g.local.main.(directPort)
	if !canDial || g.split.TerminatesTLS(server) {
		return pathrace.Config{}, false
	}
	if err := g.split.Start(); err != nil {
		g.log.Warn("cannot end the connections to an adopted server, so all of them take the same path", "server", server, "err", err)
		return pathrace.Config{}, false
	}
	return pathrace.Config{
		DialTunnel: func(ctx context.Context, client netip.AddrPort, isOptimistic bool) (pathrace.TunnelLeg, error) {
			return g.steering.dialTunnel(ctx, client, server, isOptimistic)
		},
		DialDirect: func(ctx context.Context) (netstack.Stream, error) {
			c, err := port.DialDirect(ctx, server)
			if err != nil {
				return nil, err
			}
			if tcp, ok := c.(*net.TCPConn); ok {
				_ = tcp.SetKeepAliveConfig(directKeepalive) // It fails only if the connection has ended.
			}
			return g.split.SocketStream(c), nil
		},
		DiscardUnsent: func(client netip.Addr) { g.steering.discardUnsent(client, server) },
		Splice:        g.split.Splice, SearchHub: g.steering.searchHub,
	}, true
}

// isProbe reports whether a client is the gateway itself, which tests a server through the tunnel.
func (g *Gateway) isProbe(client netip.AddrPort) bool {
	return probe.IsOwnPort(client.Port()) && g.router.IsOwn(client.Addr())
}

func (g *Gateway) serveAdopted(ctx context.Context, r netstack.Request) bool {
	return g.steering.site().Serve(ctx, r)
}

// dialTunnel connects a client to a server through the hub in use, in split mode if that carries the connection.
func (s *steering) dialTunnel(ctx context.Context, client, server netip.AddrPort, isOptimistic bool) (pathrace.TunnelLeg, error) {
	hub := s.hub()
	if hub == nil || hub.Lanes[tunnel.ClassMessages].WakeIfDown() {
		return nil, netstack.ErrNoAnswer
	}
	leg, err := hub.Split.Dial(ctx, client, server, isOptimistic)
	if signed := s.keyless.Find(server); signed != nil && err == nil && leg.CanAsk() {
		return signed.NewConn(leg, client), nil
	}
	if !errors.Is(err, split.ErrPacketMode) {
		return leg, err
	}
	stream, err := s.packets.Dial(ctx, client, server)
	if err != nil {
		return nil, err
	}
	return stream.(pathrace.TunnelLeg), nil
}

func (s *steering) searchHub() {
	if hub := s.hub(); hub != nil {
		hub.Tunnel.Search()
	}
}

// discardUnsent drops what a client's reset connections to a server have waiting for any hub: in their streams, in the
// queue and in the frames of the epoch. The other connections send their part of the last two again.
func (s *steering) discardUnsent(client netip.Addr, server netip.AddrPort) {
	for _, hub := range *s.hubs.Load() {
		messages := hub.Lanes[tunnel.ClassMessages]
		hub.Split.DiscardReset(client, server)
		messages.Queue.Clear()
		messages.Renew()
	}
}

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
