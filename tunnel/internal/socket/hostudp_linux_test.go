package socket

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"

	"sheaf/internal/testbed/sandboxed"
)

func listenHost(t *testing.T, network, address string) UDPConn {
	t.Helper()
	c, err := Host{}.ListenUDP(network, address)
	if errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.EAFNOSUPPORT) {
		t.Skipf("the host has no IPv6: %v", err)
	}
	must(t, err)
	t.Cleanup(func() { c.Close() })
	must(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	return c
}

func newMessages(n int) []ipv4.Message {
	ms := make([]ipv4.Message, n)
	for i := range ms {
		ms[i] = ipv4.Message{Buffers: [][]byte{make([]byte, MaxPayload)}, OOB: make([]byte, 128)}
	}
	return ms
}

// exchange makes two clients send alternately to a server, which answers each
// packet.
func exchange(t *testing.T, server UDPConn, clientNetwork, host string) {
	to := net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(host), AddrPort(server.LocalAddr()).Port()))
	address := net.JoinHostPort(host, "0")
	clients := []UDPConn{listenHost(t, clientNetwork, address), listenHost(t, clientNetwork, address)}
	const packets = 4*readBatch + 1
	for i := range packets {
		_, _, err := clients[i/2%2].WriteMsgUDP([]byte{byte(i)}, nil, to)
		must(t, err)
	}
	ms, answer := newMessages(packets), newMessages(1)
	for got := 0; got < packets; {
		n, err := server.ReadBatch(ms, 0)
		must(t, err)
		for _, m := range ms[:n] {
			payload := m.Buffers[0][:m.N]
			client := clients[payload[0]/2%2]
			if want := netip.AddrPortFrom(IP(to), AddrPort(client.LocalAddr()).Port()); AddrPort(m.Addr) != want {
				t.Fatalf("packet %d came from %v, want %v", payload[0], m.Addr, want)
			}
			_, _, err := server.WriteMsgUDP(payload, nil, m.Addr.(*net.UDPAddr))
			must(t, err)
			_, err = client.ReadBatch(answer, 0)
			must(t, err)
			if a := answer[0]; string(a.Buffers[0][:a.N]) != string(payload) || AddrPort(a.Addr) != AddrPort(to) {
				t.Fatalf("the answer to %x is %x from %v", payload, a.Buffers[0][:a.N], a.Addr)
			}
		}
		got += n
	}
}

func TestHostUDPAddresses(t *testing.T) {
	for _, c := range []struct{ server, listen, client, host string }{
		{"udp4", "127.0.0.1:0", "udp4", "127.0.0.1"},
		{"udp", "127.0.0.1:0", "udp4", "127.0.0.1"},
		{"udp4", ":0", "udp4", "127.0.0.1"},
		{"udp", ":0", "udp4", "127.0.0.1"},
		{"udp", ":0", "udp6", "::1"},
		{"udp6", "[::1]:0", "udp6", "::1"},
	} {
		t.Run(c.server+" "+c.listen+" from "+c.host, func(t *testing.T) { exchange(t, listenHost(t, c.server, c.listen), c.client, c.host) })
	}
}

// A link-local sender has its interface's name as its zone, like the endpoint that it is compared with.
func TestHostUDPZone(t *testing.T) {
	runtime.LockOSThread() // The thread ends with the test.
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Skipf("needs root for a network namespace: %v", err)
	}
	lo, err := netlink.LinkByName("lo")
	must(t, err)
	must(t, netlink.LinkSetUp(lo))
	address := &netlink.Addr{IPNet: &net.IPNet{IP: net.ParseIP("fe80::1"), Mask: net.CIDRMask(64, 128)}, Flags: unix.IFA_F_NODAD}
	if err := netlink.AddrAdd(lo, address); err != nil {
		t.Skipf("the host has no IPv6: %v", err)
	}
	// Linux adds this route by itself, but in the background. gVisor has no table of local routes.
	if !sandboxed.Is() {
		own := &net.IPNet{IP: address.IP, Mask: net.CIDRMask(128, 128)}
		must(t, netlink.RouteReplace(&netlink.Route{Dst: own, LinkIndex: lo.Attrs().Index, Table: unix.RT_TABLE_LOCAL, Type: unix.RTN_LOCAL}))
	}
	exchange(t, listenHost(t, "udp6", ":0"), "udp6", "fe80::1%lo")
}

// Coalesced packets are split again, even if only a few are read at a time.
func TestHostUDPSplitsCoalescedPackets(t *testing.T) {
	c := listenHost(t, "udp4", "127.0.0.1:0")
	self := c.LocalAddr().(*net.UDPAddr)
	segments := make([]byte, unix.CmsgSpace(2))
	h := unix.Cmsghdr{Level: unix.IPPROTO_UDP, Type: unix.UDP_SEGMENT}
	h.SetLen(unix.CmsgLen(2))
	_, err := binary.Encode(segments, binary.NativeEndian, h)
	must(t, err)
	binary.NativeEndian.PutUint16(segments[unix.CmsgLen(0):], MaxPayload)
	for _, size := range []int{0, 1, MaxPayload, MaxPayload + 1, 3 * MaxPayload, 50*MaxPayload + 7} {
		payload := make([]byte, size)
		rand.Read(payload)
		if _, _, err := c.WriteMsgUDP(payload, segments, self); err != nil {
			t.Skipf("the kernel has no segmentation offload: %v", err)
		}
		for first := true; first || len(payload) > 0; first = false {
			ms := newMessages(3)
			n, err := c.ReadBatch(ms, 0)
			must(t, err)
			for _, m := range ms[:n] {
				want := payload[:min(len(payload), MaxPayload)]
				payload = payload[len(want):]
				if !bytes.Equal(m.Buffers[0][:m.N], want) || AddrPort(m.Addr) != AddrPort(self) {
					t.Fatalf("write of %d bytes: got %d other bytes from %v, with %d left", size, m.N, m.Addr, len(payload))
				}
			}
		}
	}
}

// With one thread, the goroutines behind the reader run before their queues overflow.
func TestHostUDPYieldsDuringBacklog(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	c, ms := listenHost(t, "udp4", "127.0.0.1:0"), newMessages(readBatch)
	const backlog = 3 * yieldAfter
	for range backlog {
		_, _, err := c.WriteMsgUDP([]byte("x"), nil, c.LocalAddr().(*net.UDPAddr))
		must(t, err)
	}
	var ran atomic.Bool
	for got := 0; !ran.Load(); {
		if got == backlog {
			t.Fatal("no other goroutine ran")
		}
		n, err := c.ReadBatch(ms, 0)
		must(t, err)
		got += n
		if got == n {
			go ran.Store(true)
		}
	}
}

// A hub's reader must keep its thread while no single connection's queue is at risk.
func TestHostUDPCountsPacketsBySender(t *testing.T) {
	var r udpReader
	for port := range 10 * yieldAfter {
		r.countPackets(&net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: port}, 1)
	}
	if r.mustYield {
		t.Error("the reader yields after one packet from each sender")
	}
	r.endPass()
	for n := 1; n <= yieldAfter; n++ {
		r.countPackets(&net.UDPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}, 1)
		if r.mustYield != (n == yieldAfter) {
			t.Fatalf("after %d packets from one sender, mustYield is %v", n, r.mustYield)
		}
	}
}

func TestHostUDPReportsItsBacklog(t *testing.T) {
	c := listenHost(t, "udp4", "127.0.0.1:0").(*hostUDP)
	if c.hasUnread() {
		t.Fatal("an empty socket has a backlog")
	}
	_, _, err := c.WriteMsgUDP([]byte("x"), nil, c.LocalAddr().(*net.UDPAddr))
	must(t, err)
	must(t, c.raw.Read(func(uintptr) bool { return c.hasUnread() })) // This waits for the packet.
	drained := c.Backlog()
	_, err = c.ReadBatch(newMessages(1), 0)
	must(t, err)
	select {
	case <-drained:
		t.Fatal("the backlog ended before the reader had passed the packet on")
	default:
	}
	go c.ReadBatch(newMessages(1), 0)
	select {
	case <-drained:
	case <-time.After(time.Minute):
		t.Fatal("the backlog did not end")
	}
}

func TestHostUDPErrors(t *testing.T) {
	c := listenHost(t, "udp4", "127.0.0.1:0")
	if _, _, err := c.WriteMsgUDP(make([]byte, 1<<16), nil, c.LocalAddr().(*net.UDPAddr)); !errors.Is(err, unix.EMSGSIZE) {
		t.Errorf("an oversized datagram: %v", err)
	}
	if _, _, err := c.WriteMsgUDP(nil, nil, &net.UDPAddr{IP: net.IPv6loopback, Port: 9}); err == nil {
		t.Error("an IPv4 socket sent to an IPv6 address")
	}
	must(t, c.SetReadDeadline(time.Now()))
	if _, err := c.ReadBatch(newMessages(1), 0); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after the deadline: %v", err)
	}
	c.Close()
	if _, err := c.ReadBatch(newMessages(1), 0); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

func TestHostUDPDoesNotAllocate(t *testing.T) {
	c, ms, payload := listenHost(t, "udp4", "127.0.0.1:0"), newMessages(readBatch), []byte("x")
	self := c.LocalAddr().(*net.UDPAddr)
	// The race detector makes a pool drop a quarter of its entries, which rounds down to zero.
	if n := testing.AllocsPerRun(100, func() {
		_, _, _ = c.WriteMsgUDP(payload, nil, self)
		_, _ = c.ReadBatch(ms, 0)
	}); n > 0 {
		t.Errorf("%v allocations per packet", n)
	}
}
