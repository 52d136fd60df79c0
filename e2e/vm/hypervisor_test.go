//go:build linux

package vm

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
)

// A hypervisor is a lab whose first gateway serves virtual machines, without a TUN interface or root.
// Each guest has one NIC per kind of port. As a baseline, it also has a NIC behind the third site's
// gateway, which uses a TUN interface.
//
//	guest 1, 2, 3 --- ports ----- gw1 ---+--- gw2 ---- broker
//	              --- TAP, vms -- gw3 ---+
//
//	kind K, guest G    52:54:00:01:K:G, 10.1.0.K*10+G, fd00:1::K*10+G
//	TUN baseline       52:54:00:01:09:G, 10.3.200.G, fd00:3::200:G
type hypervisor struct {
	*lab.Lab
	outer    *testing.T   // outer is the parent test, while lab.t is the running subtest.
	host     *lab.Gateway // host is the gateway with the VM ports.
	far      *lab.Gateway
	device   *lab.Gateway
	guests   []*guest
	gateways []*lab.Gateway
	talks    int              // talks counts conversations, to give each unique topics.
	behind   map[byte]float64 // behind holds the bytes per delivery of the TUN baseline, by QoS.
}

// A portKind is a way to attach a guest: a type of VM port, or the baseline.
type portKind struct {
	name   string
	number int
}

// device is the baseline, a TAP interface that is routed to a gateway's TUN interface.
var device = portKind{"tap", 9}

// portKinds lists the port types that carry Ethernet frames.
var portKinds = []portKind{{"vhost-user", 1}, {"stream", 2}, {"dgram", 3}}

// guestCount is how many guests there are at a time.
const guestCount = 3

// A guestID identifies a guest by its site and its number there. Both start at 1.
type guestID struct{ site, guest int }

// mac returns the MAC of the guest's NIC of a kind.
func (s guestID) mac(k portKind) string {
	return fmt.Sprintf("52:54:00:%02x:%02x:%02x", s.site, k.number, s.guest)
}

// addresses returns the guest's addresses of IPv4 and IPv6.
func (s guestID) addresses(k portKind) []netip.Addr {
	if k == device {
		return []netip.Addr{netip.AddrFrom4([4]byte{10, 3, 200, byte(s.guest)}), netip.MustParseAddr(fmt.Sprintf("fd00:3::200:%d", s.guest))}
	}
	n := 10*k.number + s.guest
	return []netip.Addr{netip.AddrFrom4([4]byte{10, byte(s.site), 0, byte(n)}), netip.MustParseAddr(fmt.Sprintf("fd00:%d::%d", s.site, n))}
}

// routers returns the gateway's addresses in the guests' network.
func (s guestID) routers(k portKind) []netip.Addr {
	if k == device {
		return []netip.Addr{netip.MustParseAddr("10.3.200.254"), netip.MustParseAddr("fd00:3::200:254")}
	}
	return []netip.Addr{netip.AddrFrom4([4]byte{10, byte(s.site), 0, 1}), netip.MustParseAddr(fmt.Sprintf("fd00:%d::1", s.site))}
}

// net returns the request that switches the guest to its NIC of the given kind.
func (s guestID) net(k portKind) order.Net {
	o := order.Net{MAC: s.mac(k), Routers: s.routers(k)}
	for _, a := range s.addresses(k) {
		bits := 24
		if a.Is6() {
			bits = 112
		}
		o.Addresses = append(o.Addresses, netip.PrefixFrom(a, bits))
	}
	return o
}

// dials reports whether the gateway connects to QEMU. It always does for a stream, because QEMU 7.2 does not
// reconnect after a gateway restart.
func (s guestID) dials(k portKind) bool {
	return k.name == "stream" || k.name == "vhost-user" && s.guest == 2
}

// port returns the name of the guest's port of a kind.
func (s guestID) port(k portKind) string { return fmt.Sprintf("%s-%d", k.name, s.guest) }

// socketPath returns the path of a port's Unix socket.
func socketPath(l *lab.Lab, s guestID, k portKind) string {
	return filepath.Join(l.Dir, fmt.Sprintf("%d-%s", s.site, s.port(k)))
}

// guestNICs returns a NIC of each kind of port for a guest.
func guestNICs(l *lab.Lab, s guestID) (all []nic) {
	for _, k := range portKinds {
		all = append(all, nic{kind: k.name, path: socketPath(l, s, k), mac: s.mac(k), dial: s.dials(k)})
	}
	return all
}

// guestTables is the configuration of the ports of a site's guests.
func guestTables(l *lab.Lab, site, guests int, further string) string {
	b := &strings.Builder{}
	r := guestID{site, 1}.routers(portKinds[0])
	fmt.Fprintf(b, "[vm]\naddress = [\"%v/24\", \"%v/64\"]\n%s\n", r[0], r[1], further)
	for _, k := range portKinds {
		for g := 1; g <= guests; g++ {
			s := guestID{site, g}
			a := s.addresses(k)
			fmt.Fprintf(b, "[[vm.port]]\nname = %q\nat = \"%s:%s\"\ndial = %v\nmac = %q\naddress = [%q, %q]\n", s.port(k), k.name, socketPath(l, s, k), s.dials(k), s.mac(k), a[0], a[1])
		}
	}
	return b.String()
}

// withoutRoot makes the gateways run as the user nobody, and gives that user their files.
func withoutRoot(l *lab.Lab, gateways ...*lab.Gateway) {
	l.T.Helper()
	for _, g := range gateways {
		g.Unprivileged = true
		for _, path := range []string{l.Dir, g.Config, filepath.Join(l.Dir, g.Site.Router.Name+".key")} {
			if err := os.Chown(path, lab.Nobody, lab.Nobody); err != nil {
				l.T.Fatal(err)
			}
		}
	}
}

func tapName(guest int) string { return fmt.Sprintf("tap%d", guest) }

// newHypervisor makes the lab and starts its gateways, without guests.
func newHypervisor(t *testing.T) *hypervisor {
	t.Helper()
	h := &hypervisor{Lab: lab.New(t, 3), outer: t, behind: map[byte]float64{}}
	h.gateways = h.Configure(lab.TunnelOptions{Ports: map[*lab.Site]string{h.Clients(): guestTables(h.Lab, 1, guestCount, fmt.Sprintf("dns = %q", hostResolver.At))}})
	h.host, h.far, h.device = h.gateways[0], h.gateways[1], h.gateways[2]
	withoutRoot(h.Lab, h.host)
	r := guestID{1, 1}.routers(device)
	h.device.Site.Router.IP("link add vms type bridge forward_delay 0 mcast_snooping 0", "link set vms up",
		fmt.Sprintf("addr add %v/24 dev vms", r[0]), fmt.Sprintf("addr add %v/112 dev vms nodad", r[1]))
	h.Broker().StartMosquitto("set_tcp_nodelay true") // Nagle's algorithm would make packet counts vary more.
	for _, g := range h.gateways {
		g.Start()
	}
	h.WaitUp(h.gateways...)
	return h
}

// bootGuests boots the guests.
func (h *hypervisor) bootGuests() {
	h.T.Helper()
	for g := 1; g <= guestCount; g++ {
		h.guests = append(h.guests, h.powerOn(g))
	}
	for _, g := range h.guests {
		g.awaitBoot()
	}
}

// powerOn starts a guest. Once QEMU has created the TAP interface, it moves that to the baseline gateway.
func (h *hypervisor) powerOn(number int) *guest {
	h.T.Helper()
	tap, at := tapName(number), guestID{1, number}
	g := powerOn(h.host.Site.Router, machine{
		name: fmt.Sprintf("guest-%d", number),
		nics: append(guestNICs(h.Lab, at), nic{kind: "tap", path: tap, mac: at.mac(device)}),
	})
	lab.Eventually(h.T, bootLimit, func() string {
		if !g.Running() {
			return "the emulator has ended: " + g.Log.String()
		}
		out, err := h.host.Site.Router.Try("ip", "link", "show", "dev", tap)
		return lab.MissingUnless(err == nil, out)
	})
	h.host.Site.Router.IP(fmt.Sprintf("link set %s netns %s", tap, h.device.Site.Router.Namespace))
	h.device.Site.Router.IP(fmt.Sprintf("link set %s master vms up", tap))
	return g
}

// subtest runs a subtest. Processes that it starts end with it, unless it starts them through outside.
func (h *hypervisor) subtest(name string, f func(t *testing.T)) {
	h.outer.Run(name, func(t *testing.T) {
		h.reportTo(t)
		defer h.reportTo(h.outer)
		f(t)
	})
}

// inParentTest runs f under the parent test, so that its processes outlive the subtest.
func (h *hypervisor) inParentTest(f func()) {
	inner := h.T
	h.reportTo(h.outer)
	defer h.reportTo(inner)
	f()
}

// reportTo makes the lab, guests and gateways report failures to t.
func (h *hypervisor) reportTo(t *testing.T) {
	h.T = t
	for _, g := range h.guests {
		g.T = t
	}
	for _, g := range h.gateways {
		g.T = t
	}
}
