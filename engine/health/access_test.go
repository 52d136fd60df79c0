package health

import (
	"net/netip"
	"strings"
	"testing"

	"sheaf/engine/fleet/settings"
	"sheaf/engine/observe"
	"sheaf/tunnel"
)

var otherSite = netip.MustParseAddrPort("10.5.0.10:1883")

func refusal(role settings.Role, result observe.Result, d tunnel.Direction, server netip.AddrPort) Reachability {
	return Reachability{
		Attempts: []observe.Attempt{{Direction: d, Client: device.Addr(), Server: server, Result: result}},
		Access: Access{
			Peer: "far", Role: role,
			IsBroker:     func(port uint16) bool { return port == broker.Port() },
			IsBehindPeer: func(a netip.Addr) bool { return a == otherSite.Addr() },
		},
	}
}

func TestFixSuitsTheGatewayThatRefuses(t *testing.T) {
	const here, there = tunnel.Received, tunnel.Sent
	const atHub, atSite, byHand = settings.RoleSite, settings.RoleHub, settings.RoleNone
	for name, c := range map[string]struct {
		evidence Reachability
		want     string
	}{
		"hub's server at the hub":   {refusal(atHub, observe.OutOfReach, here, broker), `\| sudo sheaf set --site far reach\+=10.2.0.10:1883$`},
		"hub's server at a site":    {refusal(atSite, observe.OutOfReach, there, broker), `\| run "sheaf doctor" on the peer[^:]* \| $`},
		"site's server at the site": {refusal(atSite, observe.OutOfReach, here, broker), `reach = \["local", "10.2.0.10:1883"\].* \| sudo sheaf reload$`},
		"site's server at the hub":  {refusal(atHub, observe.OutOfReach, there, broker), `\| run "sheaf doctor" on the peer[^:]* \| $`},
		"no settings":               {refusal(byHand, observe.OutOfReach, here, broker), `reach of the peer "far".* \| sudo sheaf reload$`},
		"another site's server":     {refusal(atHub, observe.OutOfReach, here, otherSite), `\| sudo sheaf set --site far reach\+=10.5.0.10:1883$`},
		"another peer's server":     {refusal(byHand, observe.OutOfReach, here, otherSite), `add "peers" to the reach of both.* \| $`},
		"site's unknown client":     {refusal(atHub, observe.NotAllowed, here, broker), `peer add-subnet far PREFIX \| $`},
		"hub's unknown client":      {refusal(atSite, observe.NotAllowed, here, broker), `on the hub.* routes\+=PREFIX \| $`},
		"lost route at a site":      {refusal(atSite, observe.NoRoute, there, broker), `on the hub.* reach\+=10.2.0.10:1883 \| $`},
		"lost route at the hub":     {refusal(atHub, observe.NoRoute, there, broker), `peer add-subnet far PREFIX \| $`},
	} {
		wantVerdicts(t, name, c.evidence.Judge(), "no .*"+c.want)
	}
}

func TestStrayConnectionsOpenNothing(t *testing.T) {
	for _, port := range []uint16{0, 22, 3389, 5432, 50000} {
		for _, role := range []settings.Role{settings.RoleNone, settings.RoleSite, settings.RoleHub} {
			for _, d := range []tunnel.Direction{tunnel.Sent, tunnel.Received} {
				for _, result := range []observe.Result{observe.OutOfReach, observe.NoRoute} {
					v := refusal(role, result, d, netip.AddrPortFrom(broker.Addr(), port)).Judge()[0]
					if v.Command != "" || strings.Contains(v.Fix, broker.Addr().String()) {
						t.Errorf("port %d: got %+v", port, v)
					}
				}
			}
		}
	}
}

func TestHubNamesTheRefreshForASitesNewLAN(t *testing.T) {
	e := refusal(settings.RoleSite, observe.OutOfReach, tunnel.Sent, netip.AddrPortFrom(otherSite.Addr(), 502))
	wantVerdicts(t, "Modbus", e.Judge(), `no .*"sheaf join --refresh" there.* \| $`)
}

func TestOtherPortOfABrokersNameLeadsToTheGuide(t *testing.T) {
	e := refusal(settings.RoleSite, observe.OutOfReach, tunnel.Received, netip.AddrPortFrom(broker.Addr(), 443))
	e.Access.Named = []netip.Addr{broker.Addr()}
	wantVerdicts(t, "HTTPS", e.Judge(), `no .*"Other services" in docs/cloud.md.* \| $`)
}

func TestDatagramIsNotTakenForTheTCPBrokerOfItsPort(t *testing.T) {
	for kind, want := range map[observe.ForeignDatagram]string{
		observe.UnknownDatagram: `no .*no broker is known there.* \| $`,
		observe.RTPS:            `no .*this is DDS.* \| sudo sheaf set --site far reach\+=10.2.0.10$`,
	} {
		e := refusal(settings.RoleSite, observe.OutOfReach, tunnel.Received, broker)
		e.Attempts[0].Datagram = kind
		wantVerdicts(t, "UDP", e.Judge(), want)
		if e.isShutOut() {
			t.Errorf("a datagram of kind %d counts as a client that does not get in", kind)
		}
	}
}

func TestDDSUnderAMapIsAProblem(t *testing.T) {
	e := Reachability{Misleading: observe.MappedHost{Own: netip.MustParseAddr("192.168.1.10"), Mapped: netip.MustParseAddr("10.128.0.10")}}
	wantVerdicts(t, "DDS", e.Judge(), `no DDS \(RTPS\) at 10.128.0.10 announces its own address 192.168.1.10, which the map .* announce 10.128.0.10`)
}
