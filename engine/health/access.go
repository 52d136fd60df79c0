package health

import (
	"net/netip"
	"slices"

	"sheaf/engine/fleet/settings"
	"sheaf/engine/observe"
	"sheaf/internal/base/advice"
	"sheaf/tunnel"
)

// Access holds what decides the fix for a client that a gateway has refused.
type Access struct {
	Peer string
	Role settings.Role
	// IsBroker reports whether a port is that of a pub-sub protocol, and IsBehindPeer whether an address is in
	// the subnets of any peer.
	IsBroker     func(port uint16) bool
	IsBehindPeer func(netip.Addr) bool
	// Named lists the addresses to which devices may resolve the name of a managed broker.
	Named []netip.Addr
	// Adopted lists the servers that this hub has adopted for the peer.
	Adopted []netip.AddrPort
}

func (e Access) isBroker(server netip.AddrPort) bool {
	return e.IsBroker != nil && e.IsBroker(server.Port())
}

// isAtBroker reports whether an attempt is for a pub-sub protocol, as far as its port and transport show that.
func (e Access) isAtBroker(a observe.Attempt) bool {
	return e.isBroker(a.Server) && a.Datagram == observe.NoForeignDatagram
}

// isAdopted reports whether a server that clients have tried is adopted. A site reaches no other without a route.
func (e Access) isAdopted(server netip.AddrPort) bool {
	return slices.Contains(e.Adopted, server) || (e.Role == settings.RoleHub && !e.IsBehindPeer(server.Addr()))
}

// atHub returns a command for the hub of this gateway or of its peer.
func (e Access) atHub(line string, words ...string) advice.Command {
	return hubCommand(e.Role == settings.RoleSite, line, words...)
}

// explain returns the cause and the fix of an attempt that a gateway's settings have stopped.
// It reports false for any other attempt.
func (e Access) explain(a observe.Attempt) (why string, fix remedy, ok bool) {
	switch {
	case a.Result == observe.NotAllowed:
		return "the source is outside the peer's subnets", e.admitClient(a.Client), true
	case a.Result == observe.NoRoute:
		return "the server is not in the peer's subnets", e.routeServer(a.Server), true
	case a.Result != observe.OutOfReach:
		return "", fix, false
	case a.Direction == tunnel.Received:
		return "the server is outside the peer's reach list", e.permitServer(a), true
	}
	return "the peer rejects it as outside its reach list for this gateway", e.permitServer(a), true
}

func (e Access) admitClient(client netip.Addr) remedy {
	switch e.Role {
	case settings.RoleSite:
		return fixf("if %v belongs to that site, run with the prefix of its LAN: %s",
			client, advice.Here("sudo sheaf peer add-subnet", e.Peer, "PREFIX"))
	case settings.RoleHub:
		return fixf("if %v belongs to the hub's side, run on the hub with the prefix of its LAN: %s",
			client, e.atHub("sudo sheaf set routes+=PREFIX"))
	}
	return fixf("if %v belongs to that peer, add its subnet to the peer's allowed list, and reload", client)
}

func (e Access) routeServer(server netip.AddrPort) remedy {
	switch {
	case e.Role == settings.RoleSite:
		return fixf("if it belongs to that site, run with the prefix of its LAN: %s",
			advice.Here("sudo sheaf peer add-subnet", e.Peer, "PREFIX"))
	case e.Role == settings.RoleHub && e.IsBroker(server.Port()):
		return fixf("if the clients still need it, run on the hub, with --site NAME for this site alone: %s",
			e.atHub("sudo sheaf set", "reach+="+server.String()))
	}
	return fixf("if the clients still need it, add its subnet to the peer's allowed list, and reload")
}

// permitServer offers to open only the ports of brokers, and the hosts of DDS. Anything else may be a scan or a stray
// connection, and the entry for a ping would open every port of its host.
func (e Access) permitServer(a observe.Attempt) remedy {
	isDDS := a.Datagram == observe.RTPS
	isSite := e.Role == settings.RoleSite
	switch isKnown := isDDS || e.isAtBroker(a); {
	case !isKnown && slices.Contains(e.Named, a.Server.Addr()):
		return fixf(`if the client wants another service under the broker's name, such as HTTPS, see "Other services" in docs/cloud.md; otherwise leave the port closed`)
	case !isKnown && isSite && a.Direction == tunnel.Sent:
		return fixf(`if that LAN was added after the site had joined, run "sheaf join --refresh" there; otherwise find out ` +
			"why the client tries, and leave it closed unless that is intended; docs/reference/routing.md explains reach")
	case !isKnown:
		return fixf("no broker is known there, so find out why the client tries, " +
			"and leave it closed unless that is intended; docs/reference/routing.md explains reach")
	case a.Direction == tunnel.Sent:
		return fixf(`run "sheaf doctor" on the peer, which shows how to permit it there`)
	case e.IsBehindPeer(a.Server.Addr()) && !isSite:
		return fixf(`the server is behind another peer; if the two should reach each other, add "peers" to the reach of both, and reload; see docs/reference/routing.md`)
	case isDDS:
		fix, command := ReachFix(a.Server.Addr().String(), e.Peer, isSite)
		return remedy{
			advice.Textf("this is DDS (RTPS), whose ports vary, so it needs every port of that address; %s", fix),
			command,
		}
	}
	fix, command := ReachFix(a.Server.String(), e.Peer, isSite)
	return remedy{fix, command}
}
