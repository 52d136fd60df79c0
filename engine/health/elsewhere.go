package health

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/fleet/settings"
	"sheaf/engine/observe"
	"sheaf/engine/status"
	"sheaf/internal/base/usertext"
)

// This file explains a broker's failure by what its clients do elsewhere: on the direct path, or at another address.

// explainElsewhere returns a clause to add to a broker's failure, and a fix that replaces the usual one. It reports
// false if they try nothing else. The clients are those that have failed, and none after a probe.
func (e Reachability) explainElsewhere(
	server netip.AddrPort, clients []netip.Addr,
) (clause string, fix remedy, ok bool) {
	if e.hasDirectDevices(server) {
		return fmt.Sprintf("; the site has %s on the direct path", count(e.Bypass.direct(), "device")),
			fixf("check that the broker is running; if its log shows that those devices get in, "+
				"it bans or limits the hub's address or their tunnel addresses: exempt those there, "+
				"and then run on the hub: %s", e.Access.atHub("sudo sheaf set --reconnect")), true
	}
	successor := e.findSuccessor(server, clients)
	if !successor.IsValid() {
		return "", fix, false
	}
	fix = plain("if the broker has moved, correct the peer's allowed and reach lists")
	switch {
	case e.Access.isAdopted(server):
		fix = fixf(`if the broker has moved, give its old entry back on the hub with "%s", and run there: %s`,
			e.Access.atHub("sheaf set adopt-=ENTRY"),
			e.Access.atHub(usertext.Requote(fmt.Sprintf("sudo sheaf set 'adopt+=%v'", successor))))
	case e.Access.Role != settings.RoleNone:
		fix = fixf("if the broker has moved, run on the hub: %s",
			e.Access.atHub(usertext.Requote(fmt.Sprintf("sudo sheaf set 'reach-=%v' 'reach+=%v'", server, successor))))
	}
	return fmt.Sprintf("; its clients now try %v, so it seems to have moved", successor), fix, true
}

// hasDirectDevices reports whether a server is adopted, and the site has devices on the direct path.
func (e Reachability) hasDirectDevices(server netip.AddrPort) bool {
	return e.Bypass.direct() > 0 && e.Access.isAdopted(server)
}

// JudgeBypass returns the verdicts on the connections beside the tunnel, given the result of Judge. If that reports an
// adopted server, the devices on the direct path are a consequence, and no problem of their own.
func (e Reachability) JudgeBypass(verdicts []status.Verdict) []status.Verdict {
	if e.Bypass == nil {
		return nil
	}
	bypass := *e.Bypass
	bypass.isDirectExplained = bypass.isTurnedAway() || slices.ContainsFunc(verdicts, func(v status.Verdict) bool {
		return v.Server.IsValid() && e.Access.isAdopted(v.Server)
	})
	for _, c := range e.Logins.Clients {
		if e.isForbiddenInTunnel(c) {
			bypass.forbiddingPorts = append(bypass.forbiddingPorts, c.Server.Port())
		}
	}
	return bypass.Judge()
}

// findSuccessor returns another address with the server's port at which its clients have tried since they last tried
// the server, or zero.
func (e Reachability) findSuccessor(server netip.AddrPort, clients []netip.Addr) netip.AddrPort {
	isOther := func(other netip.AddrPort) bool {
		return other.Port() == server.Port() && other != server && other.Addr().Is4() == server.Addr().Is4()
	}
	for _, a := range e.Attempts {
		isTurnedAway := a.Result == observe.OutOfReach || a.Result == observe.NoRoute
		isLater := func(old observe.Attempt) bool {
			return old.Client.IsValid() && old.Server == server && old.At > a.At
		}
		isItsClient := len(clients) == 0 || slices.Contains(clients, a.Client)
		if isTurnedAway && a.Client.IsValid() && isOther(a.Server) &&
			isItsClient && !slices.ContainsFunc(e.Attempts, isLater) {
			return a.Server
		}
	}
	if e.Bypass == nil {
		return netip.AddrPort{}
	}
	for _, b := range e.Bypass.Found {
		hasItsClient := len(clients) == 0 ||
			slices.ContainsFunc(b.Clients, func(c netip.Addr) bool { return slices.Contains(clients, c) })
		if b.Cause == NotAdopted && isOther(b.Server) && hasItsClient {
			return b.Server
		}
	}
	return netip.AddrPort{}
}
