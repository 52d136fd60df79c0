package steer

import (
	"net"
	"net/netip"

	"sheaf/engine/host/hostconns"
	"sheaf/netstack/tun"
)

// HostPath is the [DirectPath] of a TUN interface's host.
type HostPath struct{ TUN *tun.Interface }

// Reset implements [DirectPath]. It ignores the errors of connection tracking, which the kernel may lack.
func (p HostPath) Reset(c hostconns.Conn, next, acked uint32) error {
	reset := tun.DirectConn{Client: c.Client.Addr(), Source: c.Client, Server: c.Server, Next: next, Acked: acked}
	if c.Translated.IsValid() {
		reset.Source = c.Translated
		return p.resetTranslated(reset)
	}

	// An entry without NAT can remain from the tunnel, or from an earlier run's attempt to move the client. Without
	// that entry, the host's NAT rules apply to the reset, so that no private address leaves the site.
	wasTracked := hostconns.Untrack(c) == nil
	err := p.TUN.ResetDirect(reset)
	if wasTracked { // The client's own reset and the server's answer must pass the firewall.
		_ = hostconns.Untrack(c)
		_ = hostconns.Track(c)
	}
	return err
}

// resetTranslated sends a reset from a NAT address. An entry in connection tracking keeps a NAT rule from changing the
// port again, and lets the server's answer pass the firewall.
func (p HostPath) resetTranslated(reset tun.DirectConn) error {
	outside := hostconns.Conn{Client: reset.Source, Server: reset.Server}
	isAdded := hostconns.Track(outside) == nil
	err := p.TUN.ResetDirect(reset)
	if err != nil && isAdded {
		_ = hostconns.Untrack(outside)
	}
	return err
}

// MayBeUnlisted implements [DirectPath].
func (HostPath) MayBeUnlisted(client netip.Addr, server netip.AddrPort) bool {
	return !hostconns.IsTracking() || isBesideRouter(client, server)
}

// isBesideRouter reports whether the host's own route to a server begins in a client's LAN. The router there delivers
// the server's packets to the client, so this host never sees them.
func isBesideRouter(client netip.Addr, server netip.AddrPort) bool {
	uplink := sourceFor(server)
	return uplink.IsValid() && uplink == sourceFor(netip.AddrPortFrom(client, server.Port()))
}

// sourceFor returns the source address of the host's own route to a destination, or the zero value. The rules select
// only TCP, so it asks with a UDP socket, which sends nothing.
func sourceFor(to netip.AddrPort) netip.Addr {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
	if err != nil {
		return netip.Addr{}
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).AddrPort().Addr()
}
