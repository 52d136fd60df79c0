package e2e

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

	"sheaf/e2e/order"
	"sheaf/engine"
)

// useMixed makes each guest use a different kind of port.
func (h *hypervisor) useMixed() {
	h.t.Helper()
	h.together(func(number int, g *guest) error { return g.try("net", seat{1, number}.net(mixed(number)), nil) })
}

// mixed returns the kind of port that useMixed assigns to a guest.
func mixed(number int) kind { return kinds[(number-1)%len(kinds)] }

// port returns the status of a gateway's VM port.
func (l *lab) port(g *gateway, name string) engine.PortStatus {
	l.t.Helper()
	s := g.mustStatus()
	if s.Guests == nil {
		l.t.Fatal("status tells of no guests")
	}
	for _, p := range s.Guests.Ports {
		if p.Name == name {
			return p
		}
	}
	l.t.Fatalf("no port %q in %+v", name, s.Guests.Ports)
	return engine.PortStatus{}
}

// reaches tells whether a guest gets answers from an address.
func (h *hypervisor) reaches(g *guest, a netip.Addr) bool {
	h.t.Helper()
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

// lastSeat is that guest's seat.
var lastSeat = seat{1, lastGuest}

// A guest reaches its router and the peer's subnets, but neither other guests nor the host.
func (h *hypervisor) apart(t *testing.T) {
	h.useMixed()
	g := h.guests[0]
	for _, a := range append(seat{1, 1}.routers(mixed(1)), h.broker().host4, h.broker().host6) {
		eventually(t, hangGuard, func() string { return missingUnless(h.reaches(g, a), fmt.Sprintf("%v does not answer", a)) })
	}
	s := h.host.site
	for _, a := range append(seat{1, 2}.addresses(mixed(2)), s.wan4, s.wan6, s.host4, netip.MustParseAddr("172.16.1.1")) {
		if h.reaches(g, a) {
			t.Errorf("%v answers a guest", a)
		}
	}
}

// A guest cannot spoof another guest's addresses or divert its traffic.
func (h *hypervisor) spoofs(t *testing.T) {
	h.useMixed()
	g, own, k := h.guests[0], seat{1, 1}, mixed(1)
	other, theirs, ko := h.guests[1], seat{1, 2}, mixed(2)
	before := h.lab.port(h.host, own.port(k)).Counters.Spoofed
	for _, a := range theirs.routers(ko) { // Let the router learn the other guest's addresses.
		eventually(t, hangGuard, func() string {
			return missingUnless(h.reaches(other, a), fmt.Sprintf("%v does not answer", a))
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
	after := h.lab.port(h.host, own.port(k)).Counters.Spoofed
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
		for _, k := range kinds {
			h.flood(t, c, g, k)
		}
		c.end()
		return g
	})
}

// flood makes a guest send random frames and a UDP flood while the others exchange messages.
func (h *hypervisor) flood(t *testing.T, c *conversation, bad *guest, k kind) {
	bad.ask("net", lastSeat.net(k), nil)
	var sending sync.WaitGroup
	sending.Go(func() {
		err := bad.try("frames", order.Frames{MAC: lastSeat.mac(k), Rubbish: 3000, To: routerMAC.String(), Seed: uint64(k.number)}, nil)
		if err == nil {
			err = bad.try("flood", order.Flood{To: netip.AddrPortFrom(h.broker().host4, 9), Size: 120, Count: 20000}, nil)
		}
		if err != nil {
			t.Error(err)
		}
	})
	c.publish(40, brisk)
	sending.Wait()
	own := c.settled()
	p := h.lab.port(h.host, lastSeat.port(k))
	t.Logf("%s: %+v; the others' messages: p50 %.2f ms, max %.2f ms", k.name, p.Counters, ms(own[0].P50), ms(own[0].Max))
	if p.Counters.Spoofed.MAC < 1000 || p.Counters.Malformed == 0 {
		t.Errorf("%s: the rubbish did not come: %+v", k.name, p.Counters)
	}
	eventually(t, hangGuard, func() string {
		return missingUnless(h.reaches(bad, lastSeat.routers(k)[0]), "the router does not answer the guest that flooded")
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
		published.Go(func() { c.publish(6, brisk) })
		time.Sleep(150 * time.Millisecond)
		h.host.kill()
		h.outside(h.host.start)
		h.waitUp(h.gateways...)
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
				g.end(syscall.SIGKILL)
				h.outside(func() { g = h.powerOn(lastGuest) })
				g.t = t
			}
			c.publish(10, brisk)
			g.awaitBoot()
			worst = max(worst, h.portBack(g, kinds[round%len(kinds)]))
			c.settled()
		}
		t.Logf("20 times started: the router answers after %v at most", worst.Round(time.Millisecond))
		c.end()
		return g
	})
}

// portBack brings the last guest's NIC of a kind up and returns how long it took until the
// router answered.
func (h *hypervisor) portBack(g *guest, k kind) time.Duration {
	t := h.t
	t.Helper()
	g.ask("net", lastSeat.net(k), nil)
	var p order.Pinged
	g.ask("ping", order.Ping{To: lastSeat.routers(k)[0], Count: 1000, Every: 50 * time.Millisecond, Wait: 5 * time.Second, First: true}, &p)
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
		for _, k := range kinds {
			h.replug(t, g, k)
			c.publish(10, brisk)
			c.settled()
		}
		c.end()
		return g
	})
}

// replug removes one of the last guest's ports, adds it without addresses, and then restores it.
func (h *hypervisor) replug(t *testing.T, g *guest, k kind) {
	command := func(args ...string) string {
		return h.host.site.gw.run(sheaf(t), append([]string{"port", "--control", h.host.control}, args...)...)
	}
	name := lastSeat.port(k)
	where := fmt.Sprintf("%s:%s", k.name, h.socket(lastSeat, k))
	h.portBack(g, k)
	if list := command("list"); !strings.Contains(list, name) {
		t.Errorf("port list has no %s:\n%s", name, list)
	}
	received := h.lab.port(h.host, name).Link.Received
	command("del", name)
	if list := command("list"); strings.Contains(list, name) {
		t.Errorf("port list after port del:\n%s", list)
	}
	add := []string{"add", name, where, "--mac", lastSeat.mac(k)}
	if lastSeat.dials(k) {
		add = append(add, "--dial")
	}
	command(add...)
	eventually(t, hangGuard, func() string { return missingUnless(h.lab.port(h.host, name).Link.Up, name+" is not up") })
	var up order.Up
	g.ask("net", order.Net{MAC: lastSeat.mac(k), DHCP: true, RA: true}, &up)
	t.Logf("%s: leased %+v", name, up)
	for _, a := range []netip.Addr{lastSeat.routers(k)[0], h.broker().host4, h.broker().host6} {
		eventually(t, hangGuard, func() string { return missingUnless(h.reaches(g, a), fmt.Sprintf("%s: %v does not answer", name, a)) })
	}
	if now := h.lab.port(h.host, name); now.Link.Received <= received {
		t.Errorf("%s: %d frames received, of which %d before the port was taken out", name, now.Link.Received, received)
	}
	command("del", name)
	command(append(add, "--address", lastSeat.addresses(k)[0].String(), "--address", lastSeat.addresses(k)[1].String())...)
	eventually(t, hangGuard, func() string { return missingUnless(h.lab.port(h.host, name).Link.Up, name+" is not up") })
	h.portBack(g, k)
}
