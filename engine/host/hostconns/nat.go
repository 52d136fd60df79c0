package hostconns

import "net/netip"

// NATTargets returns where the host's NAT rules have led the tracked connections to a server, by client.
func NATTargets(server netip.AddrPort) map[netip.AddrPort]netip.AddrPort {
	const maxClients = 1 << 16
	targets := map[netip.AddrPort]netip.AddrPort{}
	_ = Tracked(func(c Conn) { // A kernel that tracks nothing has no NAT rule either.
		if c.Server == server && c.Target != server && c.Handshake == Complete && len(targets) < maxClients {
			targets[c.Client] = c.Target
		}
	})
	return targets
}
