//go:build linux

package tun

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

var uplink4 = netip.MustParseAddr("203.0.113.2")

// forgottenConnection connects to the listener before the server is steered, and closes the client's socket without
// sending anything. It returns the server's end, and the connection as a reset needs it.
func forgottenConnection(t *testing.T, d *Interface, l net.Listener, client, source netip.Addr) (net.Conn, DirectConn) {
	t.Helper()
	must(t, d.Steer(adopted4, nil, false))
	ipCommand(t, fmt.Sprintf("addr add %v/32 dev lo", source))
	dialled, err := dialFrom(t.Context(), netip.AddrPortFrom(source, device4.Port()), adopted4)
	must(t, err)
	accepted, err := l.Accept()
	must(t, err)
	t.Cleanup(func() { accepted.Close() })

	c := DirectConn{Client: client, Source: netip.AddrPortFrom(source, device4.Port()), Server: adopted4}
	raw, err := dialled.(*net.TCPConn).SyscallConn()
	must(t, err)
	must(t, raw.Control(func(fd uintptr) {
		must(t, beginRepair(int(fd)))
		for queue, number := range map[int]*uint32{sendQueue: &c.Next, receiveQueue: &c.Acked} {
			must(t, unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR_QUEUE, queue))
			n, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_QUEUE_SEQ)
			must(t, err)
			*number = uint32(n)
		}
	}))
	must(t, dialled.Close())
	ipCommand(t, fmt.Sprintf("addr del %v/32 dev lo", source))
	must(t, d.Steer(adopted4, sources4, false))
	return accepted, c
}

// keepCapabilities drops all other capabilities of the test's thread, which ends with the test.
func keepCapabilities(t *testing.T, mask uint32) {
	t.Helper()
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	data := [2]unix.CapUserData{{Effective: mask, Permitted: mask}}
	must(t, unix.Capset(&header, &data[0]))
}

// Only the interface uplink leads to the listener, so a reset that takes another route does not arrive.
func TestResetDirect(t *testing.T) {
	const (
		ownTable = "route replace default dev vpn;route add default dev uplink table 220;rule add pref 220 iif lan lookup 220"
		marks    = "rule add pref 220 fwmark 7 lookup 52"
	)
	device, router, tunnel := device4.Addr(), netip.MustParseAddr("10.1.0.1"), netip.MustParseAddr("10.99.0.1")
	for name, test := range map[string]struct {
		client, source netip.Addr
		commands       string
		// unsent counts the client's bytes that the server has not received.
		unsent uint32
		err    error
	}{
		"routed":                      {client: device, source: device},
		"NAT":                         {client: device, source: uplink4},
		"own program":                 {client: uplink4, source: uplink4},
		"wrong number":                {client: device, source: uplink4, unsent: 100},
		"VPN":                         {client: device, source: device, commands: ownTable},
		"VPN with NAT":                {client: device, source: uplink4, commands: ownTable},
		"wrong number in a VPN":       {client: device, source: uplink4, commands: ownTable, unsent: 100},
		"marks and NAT":               {client: device, source: uplink4, commands: marks},
		"marks of wg-quick":           {client: device, source: device, commands: "rule add pref 220 not fwmark 7 lookup main"},
		"marks without NAT":           {client: device, source: device, commands: marks, err: errUnknownRoute},
		"NAT of another interface":    {client: device, source: router, err: errUnknownRoute},
		"program on another route":    {client: router, source: router, err: errUnknownRoute},
		"program that has the tunnel": {client: tunnel, source: tunnel, err: errUnknownRoute},
		"no route":                    {client: device, source: uplink4, commands: "rule add pref 220 iif lan prohibit", err: unix.EACCES},
	} {
		t.Run(name, func(t *testing.T) {
			d := openSteering(t)
			l := listenBehindUplink(t)
			accepted, c := forgottenConnection(t, d, l, test.client, test.source)
			c.Next += test.unsent
			setSysctl(t, "ipv4/conf/all/rp_filter", "1")
			ipCommand(t, strings.FieldsFunc(test.commands, func(r rune) bool { return r == ';' })...)
			keepCapabilities(t, 1<<unix.CAP_NET_ADMIN)

			if err := d.ResetDirect(c); !errors.Is(err, test.err) {
				t.Fatalf("the error is %v, want %v", err, test.err)
			}
			if repaired, err := d.Restore(); err != nil || len(repaired) > 0 {
				t.Errorf("the rules needed the repairs %v, %v; want none", repaired, err)
			}
			if test.err != nil {
				return
			}
			must(t, accepted.SetDeadline(time.Now().Add(time.Minute)))
			if _, err := accepted.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
				t.Errorf("the server has read %v, want a reset", err)
			}
		})
	}
}

func TestResetDirectSparesALiveSocket(t *testing.T) {
	d := openSteering(t)
	l := listenBehindUplink(t)
	source := netip.AddrPortFrom(uplink4, device4.Port())
	live, err := dialFrom(t.Context(), source, adopted4)
	must(t, err)
	defer live.Close()
	accepted, err := l.Accept()
	must(t, err)
	defer accepted.Close()

	err = d.ResetDirect(DirectConn{Client: device4.Addr(), Source: source, Server: adopted4})
	if !errors.Is(err, unix.EADDRNOTAVAIL) {
		t.Errorf("the error is %v, want %v", err, unix.EADDRNOTAVAIL)
	}
	_, err = live.Write([]byte{1})
	must(t, err)
	_, err = accepted.Read(make([]byte, 1))
	must(t, err)
}

// Without repair mode, the socket would send a SYN.
func TestRefusedRepairSendsNothing(t *testing.T) {
	openSteering(t)
	listenBehindUplink(t)
	keepCapabilities(t, 1<<unix.CAP_NET_RAW) // This permits all the other options.
	err := sendReset(DirectConn{Client: uplink4, Source: netip.AddrPortFrom(uplink4, 4000), Server: adopted4})
	if !errors.Is(err, errNoRepair) {
		t.Errorf("the error is %v, want %v", err, errNoRepair)
	}
}

func TestRoutesForAnswersAreBounded(t *testing.T) {
	d := openSteering(t)
	route := func(table int) error { return d.routeAnswers(adopted4, exit{source: uplink4, table: uint32(table)}) }
	for i := range maxExits {
		must(t, route(100+i))
	}
	must(t, route(100))
	if err := route(99); !errors.Is(err, errTooManyExits) {
		t.Errorf("the error is %v, want %v", err, errTooManyExits)
	}
	ipCommand(t, "addr del 203.0.113.2/24 dev vpn")
	must(t, route(99))
	must(t, d.Steer(adopted4, nil, false))
	must(t, d.Steer(adopted6, nil, false))
	if n := steeringRuleCount(t); n != 0 {
		t.Errorf("%d rules are left, want none", n)
	}
}
