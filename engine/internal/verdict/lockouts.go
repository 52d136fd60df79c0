package verdict

import (
	"net/netip"
	"slices"
)

// A Lockout is a device whose attempts at an adopted server have lately failed on every way that this gateway chooses between.
type Lockout struct {
	Server netip.AddrPort
	Client netip.Addr
	// IsInHandshake is set if its TLS handshakes fail. Other failures show in its logins.
	IsInHandshake bool
}

func (e Reachability) isLockedOut(client netip.Addr, server netip.AddrPort) bool {
	return slices.ContainsFunc(e.Lockouts, func(l Lockout) bool { return l.Client == client && l.Server == server })
}

// judgeLockouts reports the devices whose TLS fails with the broker itself, and not only with a gateway.
func (e Reachability) judgeLockouts(a *answers) {
	clients := map[netip.AddrPort][]string{}
	var servers []netip.AddrPort
	for _, l := range e.Lockouts {
		if !l.IsInHandshake {
			continue
		}
		if clients[l.Server] == nil {
			servers = append(servers, l.Server)
		}
		clients[l.Server] = append(clients[l.Server], l.Client.String())
	}
	for _, server := range servers[:min(len(servers), maxNamed)] {
		a.no("check that the broker's certificate has not expired, that the devices trust its issuer and dial one of its names, and that their clocks are right",
			"the TLS handshakes of %s with %v keep failing, also if no gateway ends them", nameSome(clients[server]), server)
	}
}
