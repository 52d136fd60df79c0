package engine

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/internal/reflector"
	"sheaf/internal/base/system"
	"sheaf/netstack"
	"sheaf/tunnel"
)

// This file lets the host's kernel end the connections of split mode and adoption, in a build without a TCP/IP stack.

// dialKeepalive is like that of a stack's connections. It is rare because it may cross the link.
var dialKeepalive = net.KeepAliveConfig{Enable: true, Idle: 10 * time.Minute, Interval: 75 * time.Second, Count: 9}

// newReflector returns a reflector that opens nothing yet, or nil if the gateway needs none or can have none.
func (g *Gateway) newReflector() *reflector.Reflector {
	if netstack.HasStack || g.cfg.TUN == nil || g.local.main != nil {
		return nil
	}
	return reflector.New(reflector.Config{
		Port: config.ReflectorPort, Log: g.log, HasDescriptors: system.HasDescriptors,
		Write: func(packets [][]byte) { _ = g.local.write(packets) }, // The port fails only when it is closed.
		Listen: func(at netip.AddrPort) (net.Listener, error) {
			listener := net.ListenConfig{KeepAlive: -1}
			listener.SetMultipathTCP(false) // A client's further paths would not pass the gateway.
			return listener.Listen(context.Background(), "tcp", at.String())
		},
		Dial: func(ctx context.Context, from netip.Addr, to netip.AddrPort) (net.Conn, error) {
			dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(from, 0)), KeepAliveConfig: dialKeepalive}
			return dialer.DialContext(ctx, "tcp", to.String())
		},
	})
}

// openReflector opens the reflector for each IP version of the TUN interface. It does nothing before that exists.
func (g *Gateway) openReflector() {
	if g.reflector == nil || g.local.tun == nil {
		return
	}
	addresses := config.List(g.cfg.TUN.Address)
	for _, neighbour := range neighbourAddresses(g.key.Fingerprint()) {
		i := slices.IndexFunc(addresses, func(own netip.Prefix) bool { return own.Addr().Is4() == neighbour.Is4() })
		if i < 0 {
			continue
		}
		err := g.local.tun.AddNeighbour(neighbour)
		if err == nil {
			err = g.reflector.Open(reflector.Endpoint{Own: addresses[i].Addr(), Neighbour: neighbour})
		}
		if err != nil {
			g.log.Warn("cannot end the clients' connections, so they use packet mode", "err", err)
		}
	}
}

// neighbourAddresses returns an IPv4 and an IPv6 address that no host has. They depend on the key, so that several
// gateways can share a host.
func neighbourAddresses(own tunnel.Fingerprint) [2]netip.Addr {
	// The third byte avoids the reserved ends of the link-local range (RFC 3927), and the clouds' metadata services.
	v4 := [4]byte{169, 254, 16 + own[0]%128, 1 + own[1]%254}
	v6 := [16]byte{0: 0xfd, 15: 1}
	copy(v6[1:6], own[:]) // This is the global ID of a unique local address (RFC 4193).
	return [2]netip.Addr{netip.AddrFrom4(v4), netip.AddrFrom16(v6)}
}
