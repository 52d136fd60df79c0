//go:build linux

package vm

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/e2e/internal/order"
	"sheaf/engine/status"
)

// useMixed makes each guest use a different kind of port.
func (h *hypervisor) useMixed() {
	h.T.Helper()
	h.onAllGuests(func(number int, g *guest) error { return g.try("net", guestID{1, number}.net(mixed(number)), nil) })
}

// mixed returns the kind of port that useMixed assigns to a guest.
func mixed(number int) portKind { return portKinds[(number-1)%len(portKinds)] }

// portStatus returns the status of a gateway's VM port.
func portStatus(l *lab.Lab, g *lab.Gateway, name string) status.Port {
	l.T.Helper()
	s := g.MustStatus()
	if s.Guests == nil {
		l.T.Fatal("status tells of no guests")
	}
	for _, p := range s.Guests.Ports {
		if p.Name == name {
			return p
		}
	}
	l.T.Fatalf("no port %q in %+v", name, s.Guests.Ports)
	return status.Port{}
}

// reaches tells whether a guest gets answers from an address.
func (h *hypervisor) reaches(g *guest, a netip.Addr) bool {
	h.T.Helper()
	var p order.Pinged
	g.ask("ping", order.Ping{To: a, Count: 3, Every: 20 * time.Millisecond, Wait: time.Second, First: true}, &p)
	return p.Got > 0
}

// lastGuest is the number of the guest into which subtests inject faults.
const lastGuest = guestCount

// withoutLast removes the last guest from h.guests while f runs. f returns that guest or its replacement.
func (h *hypervisor) withoutLast(f func(g *guest) *guest) {
	g := h.guests[lastGuest-1]
	h.guests = h.guests[:lastGuest-1]
	defer func() { h.guests = append(h.guests, g) }()
	g = f(g)
}

// lastGuestID is that guest's ID.
var lastGuestID = guestID{1, lastGuest}

// A guest reaches its router and the peer's subnets, but neither other guests nor the host.
func (h *hypervisor) apart(t *testing.T) {
	h.useMixed()
	g := h.guests[0]
	for _, a := range append(guestID{1, 1}.routers(mixed(1)), h.Broker().Host4, h.Broker().Host6) {
		lab.Eventually(t, lab.HangGuard, func() string { return lab.MissingUnless(h.reaches(g, a), fmt.Sprintf("%v does not answer", a)) })
	}
	s := h.host.Site
	for _, a := range append(guestID{1, 2}.addresses(mixed(2)), s.WAN4, s.WAN6, s.Host4, netip.MustParseAddr("172.16.1.1")) {
		if h.reaches(g, a) {
			t.Errorf("%v answers a guest", a)
		}
	}
}

// A guest cannot spoof another guest's addresses or divert its traffic.
func (h *hypervisor) spoofs(t *testing.T) {
	h.useMixed()
	g, own, k := h.guests[0], guestID{1, 1}, mixed(1)
	other, theirs, ko := h.guests[1], guestID{1, 2}, mixed(2)
	before := portStatus(h.Lab, h.host, own.port(k)).Counters.Spoofed
	for _, a := range theirs.routers(ko) { // Let the router learn the other guest's addresses.
		lab.Eventually(t, lab.HangGuard, func() string {
			return lab.MissingUnless(h.reaches(other, a), fmt.Sprintf("%v does not answer", a))
		})
	}
	heard := make(chan [][]byte, 1)
	go func() {
		var got [][]byte
		if err := other.try("hear", order.Hear{MAC: theirs.mac(ko), For: 2 * time.Second}, &got); err != nil {
			t.Error(err)
		}
		heard <- got
	}()
	time.Sleep(300 * time.Millisecond)
	frames := spoofedFrames(own.mac(k), theirs.mac(ko), theirs.addresses(ko), own.routers(k)[0])
	g.ask("frames", order.Frames{MAC: own.mac(k), Frames: frames}, nil)
	mac, _ := net.ParseMAC(own.mac(k))
	for _, f := range <-heard {
		if bytes.Contains(f, mac) || bytes.Contains(f, spoofed) {
			t.Errorf("the other guest got %x", f)
		}
	}
	after := portStatus(h.Lab, h.host, own.port(k)).Counters.Spoofed
	t.Logf("spoofed: %+v before, %+v after", before, after)
	if after.MAC <= before.MAC || after.IPv4 <= before.IPv4 || after.IPv6 <= before.IPv6 || after.ARP <= before.ARP {
		t.Errorf("spoofed: %+v before, %+v after %d frames", before, after, len(frames))
	}
	if !h.reaches(other, theirs.routers(ko)[0]) {
		t.Error("the router does not answer the other guest any more")
	}
}

// routerMAC is the MAC address that every gateway uses as the guests' router.
var routerMAC = net.HardwareAddr{0x02, 's', 'h', 'e', 'a', 'f'}

// spoofed is what packets of spoofedFrames carry.
var spoofed = []byte("spoofed")

// spoofedFrames returns frames that impersonate another guest. They forge its MAC address, its IPv4 and IPv6
// source addresses, and an ARP reply (RFC 826).
func spoofedFrames(own, theirs string, addresses []netip.Addr, router netip.Addr) [][]byte {
	mac, _ := net.ParseMAC(own)
	other, _ := net.ParseMAC(theirs)
	frame := func(from net.HardwareAddr, kind uint16, parts ...[]byte) []byte {
		f := binary.BigEndian.AppendUint16(append(slices.Clone(routerMAC), from...), kind)
		return append(f, slices.Concat(parts...)...)
	}
	v4 := slices.Concat([]byte{0x45, 0, 0, 35, 0, 0, 0, 0, 64, syscall.IPPROTO_UDP, 0, 0}, addresses[0].AsSlice(), []byte{10, 2, 0, 10})
	binary.BigEndian.PutUint16(v4[10:], headerSum(v4))
	to := netip.MustParseAddr("fd00:2::10")
	v6 := slices.Concat([]byte{0x60, 0, 0, 0, 0, 15, syscall.IPPROTO_UDP, 64}, addresses[1].AsSlice(), to.AsSlice())
	udp := slices.Concat([]byte{0, 9, 0, 9, 0, 15, 0, 0}, spoofed)
	arp := slices.Concat([]byte{0, 1, 8, 0, 6, 4, 0, 2}, mac, addresses[0].AsSlice(), routerMAC, router.AsSlice())
	return [][]byte{
		frame(other, syscall.ETH_P_IP, v4, udp),
		frame(mac, syscall.ETH_P_IP, v4, udp),
		frame(mac, syscall.ETH_P_IPV6, v6, udp),
		frame(mac, syscall.ETH_P_ARP, arp),
	}
}

// headerSum computes the checksum of a header whose checksum field is zero (RFC 1071).
func headerSum(b []byte) uint16 {
	var sum uint32
	for i := 0; i < len(b); i += 2 {
		sum += uint32(binary.BigEndian.Uint16(b[i:]))
	}
	sum = sum>>16 + sum&0xffff
	return ^uint16(sum>>16 + sum)
}

// A guest that sends a flood and malformed frames does not disturb the others, and stays connected. The test
// covers each kind of port.
func (h *hypervisor) floods(t *testing.T) {
	h.withoutLast(func(g *guest) *guest {
		h.useMixed()
		c := h.converse("flooded", 1)
		for _, k := range portKinds {
			h.flood(t, c, g, k)
		}
		c.end()
		return g
	})
}

// flood makes a guest send random frames and a UDP flood while the others exchange messages.
func (h *hypervisor) flood(t *testing.T, c *conversation, bad *guest, k portKind) {
	bad.ask("net", lastGuestID.net(k), nil)
	var sending sync.WaitGroup
	sending.Go(func() {
		err := bad.try("frames", order.Frames{MAC: lastGuestID.mac(k), Rubbish: 3000, To: routerMAC.String(), Seed: uint64(k.number)}, nil)
		if err == nil {
			err = bad.try("flood", order.Flood{To: netip.AddrPortFrom(h.Broker().Host4, 9), Size: 120, Count: 20000}, nil)
		}
		if err != nil {
			t.Error(err)
		}
	})
	c.publish(40, fastInterval)
	sending.Wait()
	own := c.settled()
	p := portStatus(h.Lab, h.host, lastGuestID.port(k))
	t.Logf("%s: %+v; the others' messages: p50 %.2f ms, max %.2f ms", k.name, p.Counters, lab.Milliseconds(own[0].P50), lab.Milliseconds(own[0].Max))
	if p.Counters.Spoofed.MAC < 1000 || p.Counters.Malformed == 0 {
		t.Errorf("%s: the rubbish did not come: %+v", k.name, p.Counters)
	}
	lab.Eventually(t, lab.HangGuard, func() string {
		return lab.MissingUnless(h.reaches(bad, lastGuestID.routers(k)[0]), "the router does not answer the guest that flooded")
	})
}

// The guests' connections survive when the gateway is killed and restarted.
func (h *hypervisor) gatewayKilled(t *testing.T) {
	h.useMixed()
	c := h.converse("killed", 1)
	var worst time.Duration
	for range 10 {
		begin := time.Now()
		var published sync.WaitGroup
		published.Go(func() { c.publish(6, fastInterval) })
		time.Sleep(150 * time.Millisecond)
		h.host.Kill()
		h.inParentTest(h.host.Start)
		h.WaitUp(h.gateways...)
		published.Wait()
		c.settled()
		worst = max(worst, time.Since(begin))
	}
	t.Logf("10 times killed: all delivered after %v at most", worst.Round(time.Millisecond))
	c.end()
}

// A guest that is killed, crashes or reboots does not disturb the others, and its ports work again
// afterwards.
func (h *hypervisor) guestKilled(t *testing.T) {
	h.withoutLast(func(g *guest) *guest {
		h.useMixed()
		c := h.converse("disturbed", 1)
		var worst time.Duration
		for round := range 20 {
			switch round {
			case 18:
				_ = g.try("crash", struct{}{}, nil) // The request always fails, because the guest reboots.
			case 19:
				_ = g.try("reboot", struct{}{}, nil)
			default:
				g.Stop(syscall.SIGKILL)
				h.inParentTest(func() { g = h.powerOn(lastGuest) })
				g.T = t
			}
			c.publish(10, fastInterval)
			g.awaitBoot()
			worst = max(worst, h.portBack(g, portKinds[round%len(portKinds)]))
			c.settled()
		}
		t.Logf("20 times started: the router answers after %v at most", worst.Round(time.Millisecond))
		c.end()
		return g
	})
}

// portBack brings the last guest's NIC of a kind up and returns how long it took until the
// router answered.
func (h *hypervisor) portBack(g *guest, k portKind) time.Duration {
	t := h.T
	t.Helper()
	g.ask("net", lastGuestID.net(k), nil)
	var p order.Pinged
	g.ask("ping", order.Ping{To: lastGuestID.routers(k)[0], Count: 1000, Every: 50 * time.Millisecond, Wait: 5 * time.Second, First: true}, &p)
	if p.Got == 0 {
		t.Errorf("%s: the router does not answer: %+v", k.name, p)
	}
	return p.First
}

// The port command removes and adds ports while the guests run. A port without a configured address gets a
// lease, and a port keeps its counters when it is added again under the same name.
func (h *hypervisor) portsByCommand(t *testing.T) {
	h.withoutLast(func(g *guest) *guest {
		h.useMixed()
		c := h.converse("beside", 1)
		for _, k := range portKinds {
			h.replug(t, g, k)
			c.publish(10, fastInterval)
			c.settled()
		}
		c.end()
		return g
	})
}

// replug removes one of the last guest's ports, adds it without addresses, and then restores it.
func (h *hypervisor) replug(t *testing.T, g *guest, k portKind) {
	command := func(args ...string) string {
		return h.host.Site.Router.Run(lab.Sheaf(t), append([]string{"port", "--control", h.host.Control}, args...)...)
	}
	name := lastGuestID.port(k)
	where := fmt.Sprintf("%s:%s", k.name, socketPath(h.Lab, lastGuestID, k))
	h.portBack(g, k)
	if list := command("list"); !strings.Contains(list, name) {
		t.Errorf("port list has no %s:\n%s", name, list)
	}
	received := portStatus(h.Lab, h.host, name).Link.Received
	command("del", name)
	if list := command("list"); strings.Contains(list, name) {
		t.Errorf("port list after port del:\n%s", list)
	}
	add := []string{"add", name, where, "--mac", lastGuestID.mac(k)}
	if lastGuestID.dials(k) {
		add = append(add, "--dial")
	}
	command(add...)
	lab.Eventually(t, lab.HangGuard, func() string { return lab.MissingUnless(portStatus(h.Lab, h.host, name).Link.Up, name+" is not up") })
	var up order.Up
	g.ask("net", order.Net{MAC: lastGuestID.mac(k), DHCP: true, RA: true}, &up)
	t.Logf("%s: leased %+v", name, up)
	for _, a := range []netip.Addr{lastGuestID.routers(k)[0], h.Broker().Host4, h.Broker().Host6} {
		lab.Eventually(t, lab.HangGuard, func() string {
			return lab.MissingUnless(h.reaches(g, a), fmt.Sprintf("%s: %v does not answer", name, a))
		})
	}
	if now := portStatus(h.Lab, h.host, name); now.Link.Received <= received {
		t.Errorf("%s: %d frames received, of which %d before the port was taken out", name, now.Link.Received, received)
	}
	command("del", name)
	command(append(add, "--address", lastGuestID.addresses(k)[0].String(), "--address", lastGuestID.addresses(k)[1].String())...)
	lab.Eventually(t, lab.HangGuard, func() string { return lab.MissingUnless(portStatus(h.Lab, h.host, name).Link.Up, name+" is not up") })
	h.portBack(g, k)
}
