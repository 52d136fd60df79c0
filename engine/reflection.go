package engine

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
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
	g.reflection.neighbours = neighbourAddresses(g.key.Fingerprint())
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

// A reflection records for which IP versions the reflector is needed and has been opened.
type reflection struct {
	// neighbours does not follow a change of the gateway's key.
	neighbours [2]netip.Addr

	mu sync.Mutex // mu guards the fields below.
	// subnets has the prefixes whose hosts use the tunnel, and opened the neighbour addresses that have been tried.
	subnets []netip.Prefix
	opened  []netip.Addr
}

// reflectSubnets makes the reflector serve the IP versions of a configuration's subnets.
func (g *Gateway) reflectSubnets(cfg *Config) {
	if g.reflector == nil {
		return
	}
	g.reflection.mu.Lock()
	g.reflection.subnets = tunnelledSubnets(cfg)
	g.reflection.mu.Unlock()
	if g.split.HasStarted() {
		g.openReflector()
	}
}

// tunnelledSubnets returns the peers' subnets, and the site's own whose connections to adopted servers use the tunnel.
func tunnelledSubnets(cfg *Config) []netip.Prefix {
	subnets := slices.Clone(cfg.AdoptedFrom)
	for i := range cfg.Peers {
		subnets = append(subnets, config.List(cfg.Peers[i].Allowed)...)
	}
	return subnets
}

// openReflector opens the reflector for each IP version that still needs that. It does nothing before the TUN
// interface exists.
func (g *Gateway) openReflector() {
	if g.reflector == nil || g.local.tun == nil {
		return
	}
	g.reflection.mu.Lock()
	defer g.reflection.mu.Unlock()
	addresses := config.List(g.cfg.TUN.Address)
	for _, e := range reflectorEndpoints(g.reflection.neighbours, addresses, g.reflection.subnets) {
		if slices.Contains(g.reflection.opened, e.Neighbour) {
			continue
		}
		g.reflection.opened = append(g.reflection.opened, e.Neighbour)
		err := g.local.tun.AddNeighbour(e.Neighbour)
		if err == nil && !slices.ContainsFunc(addresses, func(p netip.Prefix) bool { return p.Addr() == e.Own }) {
			err = g.local.tun.AddLocalAddress(e.Own)
		}
		if err == nil {
			err = g.reflector.Open(e)
		}
		if err != nil {
			g.log.Warn("cannot end the clients' connections, so they use packet mode", "err", err)
		}
	}
}

// reflectorEndpoints returns an endpoint for each IP version of the interface's addresses and the subnets. If the
// interface has no address of a version, the listener gets the one after the neighbour's.
func reflectorEndpoints(neighbours [2]netip.Addr, addresses, subnets []netip.Prefix) (all []reflector.Endpoint) {
	for _, neighbour := range neighbours {
		hasVersion := func(p netip.Prefix) bool { return p.Addr().Is4() == neighbour.Is4() }
		if i := slices.IndexFunc(addresses, hasVersion); i >= 0 {
			all = append(all, reflector.Endpoint{Own: addresses[i].Addr(), Neighbour: neighbour})
		} else if slices.ContainsFunc(subnets, hasVersion) {
			all = append(all, reflector.Endpoint{Own: neighbour.Next(), Neighbour: neighbour})
		}
	}
	return all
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
