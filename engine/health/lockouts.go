package health

import (
	"net/netip"
	"slices"

	"sheaf/engine/observe/logins"
	"sheaf/engine/status/waycount"
)

// A Lockout is a device whose attempts at an adopted server have lately failed on every way
// that this gateway chooses between.
type Lockout struct {
	Server netip.AddrPort
	Client netip.Addr
	// IsInHandshake is set if its TLS handshakes fail.
	IsInHandshake bool
}

func (e Reachability) isLockedOut(client netip.Addr, server netip.AddrPort) bool {
	return slices.ContainsFunc(e.Lockouts, func(l Lockout) bool { return l.Client == client && l.Server == server })
}

// judgeLockouts reports the devices whose TLS fails with the broker itself, and those whose failed logins TLS hides.
func (e Reachability) judgeLockouts(a *answers) {
	e.reportLockouts(a, e.failsInHandshake,
		"the TLS handshakes of %s with %v keep failing, also if no gateway ends them",
		plain("check that the broker's certificate has not expired, "+
			"that the devices trust its issuer and dial one of its names, and that their clocks are right"))
	e.reportLockouts(a, e.failsUnseen,
		"the connections of %s to %v keep ending soon after the TLS handshake, and TLS hides why", e.fixHangingUp())
}

// judgeTurnedAway reports the devices that fail on the direct path. They can stay there for hours,
// during which the tunnel shows nothing of them.
func (e Reachability) judgeTurnedAway(a *answers) {
	if e.Bypass.isTurnedAway() {
		a.no(fixf("%s; then run on the hub: %s",
			waycount.Remedy(e.Bypass.Paths.DirectWhy), e.Access.atHub("sudo sheaf set --reconnect")),
			"%s", e.Bypass.describeDirect())
	}
}

// failsInHandshake leaves out the handshakes that the broker has ended, because the logins describe those.
func (e Reachability) failsInHandshake(l Lockout) bool {
	return l.IsInHandshake && !e.hasClient(l, func(c logins.Client) bool { return c.Result == logins.Aborted })
}

// failsUnseen reports whether only the lockout shows that a device does not get in.
func (e Reachability) failsUnseen(l Lockout) bool {
	isHidden := func(c logins.Client) bool { return c.Transport == logins.TLS && c.Result == logins.Unseen }
	isSeen := func(c logins.Client) bool { return c.Result.Failed() || c.IsConnected }
	return !l.IsInHandshake && e.Bypass.direct() == 0 && e.hasClient(l, isHidden) && !e.hasClient(l, isSeen)
}

func (e Reachability) hasClient(l Lockout, matches func(logins.Client) bool) bool {
	return slices.ContainsFunc(e.Logins.Clients, func(c logins.Client) bool {
		return c.Address == l.Client && c.Server == l.Server && matches(c)
	})
}

// reportLockouts adds a problem for each server whose port is open. The format takes the clients and the server.
func (e Reachability) reportLockouts(a *answers, selects func(Lockout) bool, format string, fix remedy) {
	clients := map[netip.AddrPort][]string{}
	var servers []netip.AddrPort
	for _, l := range e.Lockouts {
		if !selects(l) || e.isPortClosedSince(l.Server, 0) {
			continue
		}
		if clients[l.Server] == nil {
			servers = append(servers, l.Server)
		}
		clients[l.Server] = append(clients[l.Server], l.Client.String())
	}
	for _, server := range servers[:min(len(servers), maxNamed)] {
		a.no(fix, format, nameSome(clients[server]), server)
	}
}
