package engine

import (
	"net/netip"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine/internal/observe/conntrack"
	"sheaf/engine/internal/packet/packettest"
	"sheaf/engine/internal/routing/peers"
	"sheaf/engine/internal/routing/routes"
	"sheaf/engine/logs/logtest"
	"sheaf/netstack"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// Packets go from guests to this host, and back, with host = true only; never to or from a
// guest's address that is not the guest's, and what lies behind a peer goes there.
func TestGuestsAndHost(t *testing.T) {
	const guest, sensor, server, stand, elsewhere = "10.1.0.11", "10.1.0.9", "10.2.0.1", "10.8.0.1", "192.0.2.1"
	for _, tt := range []struct {
		name     string
		from     origin
		src, dst string
		host     bool
		device   bool
		crosses  bool
		lane     bool
		spoofed  uint64
	}{
		{"guest to a peer's", fromGuests, guest, server, false, false, false, true, 0},
		{"guest to a peer's, with host", fromGuests, guest, server, true, true, false, true, 0},
		{"guest to the device", fromGuests, guest, elsewhere, false, true, false, false, 0},
		{"guest to the device, with host", fromGuests, guest, elsewhere, true, true, true, false, 0},
		{"guest to the stack", fromGuests, guest, stand, false, false, false, false, 0},
		{"guest to the stack, with host", fromGuests, guest, stand, true, false, true, false, 0},
		{"guest past the stack", fromGuests, guest, elsewhere, true, false, false, false, 0},
		{"guest to one without a NIC", fromGuests, guest, sensor, true, false, true, false, 0},
		{"guest to one without a NIC, without host", fromGuests, guest, sensor, false, false, false, false, 0},
		{"host to a guest", fromHost, elsewhere, guest, false, true, false, false, 0},
		{"host to a guest, with host", fromHost, elsewhere, guest, true, true, true, false, 0},
		{"host as a guest", fromHost, guest, server, true, true, false, false, 1},
		{"one without a NIC to a peer's", fromHost, sensor, server, false, false, false, true, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			g, _ := hub(t, map[string]string{"broker": "10.2.0.0/24"})
			if tt.device {
				g.cfg.TUN = &TUN{}
			}
			addGuests(t, g, tt.host)
			l := g.path.outbound.selectLane(0, tt.from, packettest.UDP(tt.src, tt.dst))
			if got := len(g.path.outbound.hairpin) == 1; got != tt.crosses || (l != nil) != tt.lane || g.path.local.guests.Status().Spoofed != tt.spoofed {
				t.Errorf("crosses %v, lane %v, spoofed %d", got, l != nil, g.path.local.guests.Status().Spoofed)
			}
		})
	}
}

// addGuests gives a hub the guest network 10.1.0.0/24 with a vsock guest at 10.1.0.9, and a userspace
// stack for 10.8.0.0/24. The host argument is the setting of that name.
func addGuests(t *testing.T, g *Gateway, host bool) {
	t.Helper()
	list := func(s string) Prefixes { return Prefixes{{Prefix: netip.MustParsePrefix(s)}} }
	g.cfg.Terminate = &Terminate{Prefixes: list("10.8.0.0/24")}
	g.cfg.VM = &VM{Address: list("10.1.0.1/24"), Host: host, Ports: []VMPort{
		{Name: "sensor", At: KindVsock + ":" + filepath.Join(t.TempDir(), "s"), CID: 3, Address: list("10.1.0.9/32")},
	}}
	main := g.path.local.main
	t.Cleanup(func() { must(t, g.Close()) })
	must(t, g.path.local.openUserspace(g.termination.tlsServers))
	g.path.local.main, g.routing.editor = main, routes.NewEditor(g.cfg, g.path.peers, nil, nil, g.log)
}

// What comes out of the tunnel goes to guests or to the host by its destination, in order;
// nothing comes from a peer with a guest's address.
func TestGuestsBesideAPort(t *testing.T) {
	g, out := hub(t, map[string]string{"broker": "10.0.0.0/8"})
	addGuests(t, g, false)
	about := netstack.AppendUnreachable(nil, packettest.UDP("192.0.2.1", "10.2.0.9"), netstack.NoHost, netip.MustParseAddr("10.1.0.11"))
	g.path.inbound.deliver(g.path.peers.ByName("broker"), tunnel.ClassMessages, [][]byte{
		packettest.UDP("10.2.0.1", "192.0.2.1"), packettest.UDP("10.2.0.2", "10.1.0.11"), packettest.UDP("10.2.0.3", "10.1.0.12"),
		packettest.UDP("10.2.0.4", "192.0.2.2"), packettest.UDP("10.1.0.11", "192.0.2.3"), about,
	})
	var got []string
	for _, p := range out.packets {
		got = append(got, netip.AddrFrom4([4]byte(p[12:16])).String())
	}
	// the router answers about guests that are not there, and is not read here
	if text := strings.Join(got, " "); text != "10.2.0.1 10.2.0.4" || g.path.peers.ByName("broker").Refused.Source.Load() != 2 || g.path.local.guests.Status().Spoofed != 2 {
		t.Errorf("the host got those of %s, %d refused, %d spoofed", text, g.path.peers.ByName("broker").Refused.Source.Load(), g.path.local.guests.Status().Spoofed)
	}
	if err := g.AddRoute(Route{Prefix: netip.MustParsePrefix("10.1.0.64/26"), Peer: "broker"}); err == nil || !strings.Contains(err.Error(), "is inside the guest network 10.1.0.0/24 of [vm]") {
		t.Error(err)
	}
}

// A guest reaches what [terminate] stands for on its own host, with host = true.
func TestGuestReachesItsHost(t *testing.T) {
	server := echoServer(t)
	tables := "[terminate]\nprefixes = [\"10.8.0.1/32\"]\nmap = { \"10.8.0.1:7\" = \"" + server.String() + "\" }\n"
	hypervisor, _, sockets := guestSites(t, server, 0, "", tables)
	cfg := *hypervisor.g.cfg
	hypervisor.stop()
	vm := *cfg.VM
	vm.Host, vm.Ports = true, []VMPort{{Name: "m1", At: "stream:" + filepath.Join(sockets, "m1")}}
	cfg.VM = &vm
	hypervisor = startConfig(t, &cfg, (&logtest.Buffer{}).Logger(), func(*Gateway) {})
	if err := exchange(startGuest(t, filepath.Join(sockets, "m1"), 11).dial(t, "10.8.0.1:7"), "to the host"); err != nil {
		t.Error(err)
	}
	if s := hypervisor.g.Status(); s.Stack.Terminal.Opened != 1 || s.Peers[0].Sent.Packets != 0 {
		t.Errorf("the stack's status is %+v, want one connection opened, and no packet sent to the peer", s.Stack)
	}
}

// A greedyDetour takes every packet, as steering takes those for an adopted server.
type greedyDetour struct{ noDetour }

func (greedyDetour) nextHop(time.Duration, origin, ip.Header, *peers.Route) (*peers.Peer, turn) {
	return nil, consumed
}

func TestGuestsAreSteeredBeforeTheyReachTheHost(t *testing.T) {
	g, _ := hub(t, map[string]string{"broker": "10.2.0.0/24"})
	g.cfg.TUN = &TUN{}
	addGuests(t, g, true)
	g.path.outbound.detour = greedyDetour{}
	g.path.outbound.selectLane(0, fromGuests, packettest.UDP("10.1.0.11", "192.0.2.1"))
	if len(g.path.outbound.hairpin) > 0 {
		t.Error("the packet has gone to the host")
	}
	g.path.resetConnection(conntrack.Conn{Local: netip.MustParseAddrPort("10.1.0.11:1"), Remote: netip.MustParseAddrPort("192.0.2.1:2")})
	if n := g.path.local.guests.Status().Spoofed; n != 0 {
		t.Errorf("the gateway's own reset counts as %d spoofed packets", n)
	}
}
