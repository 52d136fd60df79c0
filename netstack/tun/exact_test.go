//go:build linux

package tun

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

// forServer filters out router solicitations and other background traffic.
func forServer(p []byte) bool {
	var h ip.Header
	return h.Parse(p) == nil && (h.Dst() == nettest.Server4 || h.Dst() == nettest.Server6)
}

// Read returns a packet from a raw socket byte for byte.
func TestTUNReadExact(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24"), Offload: offload})
		if err := d.AddRoute(netip.MustParsePrefix("10.2.0.0/24")); err != nil {
			t.Fatal(err)
		}
		raw, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(raw)
		ping := nettest.ICMP(netip.MustParseAddr("10.99.0.1"), nettest.Server4, 8, bytes.Repeat([]byte("ping"), 300))
		binary.BigEndian.PutUint16(ping[4:], 777) // The kernel would replace an ID of zero.
		header.IPv4(ping).SetChecksum(0)
		header.IPv4(ping).SetChecksum(^header.IPv4(ping).CalculateChecksum())
		wrong := nettest.Segment{Src: netip.MustParseAddr("10.99.0.1"), Dst: nettest.Server4, ID: 3, Payload: []byte("TCP checksum wrong")}.Bytes()
		wrong[36]++
		sent := [][]byte{ping, wrong}
		for _, p := range sent {
			if err := unix.Sendto(raw, p, 0, &unix.SockaddrInet4{Addr: nettest.Server4.As4()}); err != nil {
				t.Fatal(err)
			}
		}
		for i, got := range nettest.ReadPackets(t, d, len(sent), forServer) {
			if !bytes.Equal(got, sent[i]) {
				t.Errorf("packet %d: got % x\nwant % x", i, got, sent[i])
			}
		}
	})
}

// Packets written to one interface are forwarded to another without offloads, and come out with only the hop limit
// changed:
//
//	Write -> in (offload or not) -> kernel forwarding -> out (no offload) -> Read
func TestTUNWriteExact(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		in := openTestTUN(t, Config{Name: "in", Addresses: nettest.Prefixes("10.99.0.1/24", "fd99::1/64"), Offload: offload})
		out := openTestTUN(t, Config{Name: "out", Addresses: nettest.Prefixes("10.98.0.1/24", "fd98::1/64")})
		setSysctl(t, "ipv4/ip_forward", "1")
		setSysctl(t, "ipv6/conf/all/forwarding", "1")
		for p, d := range map[string]*Interface{"10.1.0.0/24": in, "fd01::/64": in, "10.2.0.0/24": out, "fd02::/64": out} {
			if err := d.AddRoute(netip.MustParsePrefix(p)); err != nil {
				t.Fatal(err)
			}
		}
		v6 := func(i int, s *nettest.Segment) { s.Src, s.Dst, s.Flow = nettest.Client6, nettest.Server6, 0x12345 }
		var sent [][]byte
		add := func(packets ...[]byte) { sent = append(sent, packets...) }
		add(segments(10, 1000, nil)...) // may be joined
		add(segments(10, 1000, v6)...)
		add(segments(4, 1000, func(i int, s *nettest.Segment) { s.ID = 0 })...) // Each of the following runs breaks one rule for joining.
		add(segments(4, 1000, func(i int, s *nettest.Segment) { s.Seq = uint32(9000 - 1000*i) })...)
		add(segments(4, 1000, func(i int, s *nettest.Segment) { s.Window += uint16(i) })...)
		add(segments(3, 700, func(i int, s *nettest.Segment) {
			s.Payload = s.Payload[:700-300*i]
			if i == 2 {
				s.Flags |= header.TCPFlagPsh
			}
		})...)
		damaged := segments(3, 500, nil)
		damaged[1][len(damaged[1])-1]++ // the TCP checksum is wrong now
		add(damaged...)
		add(bytes.Clone(segments(1, 8, nil)[0]), nettest.ICMP(nettest.Client4, nettest.Server4, 8, make([]byte, 64)), nettest.ICMP(nettest.Client6, nettest.Server6, 128, make([]byte, 64)))
		zero := segments(5, 900, nil) // The checksums 0x0000 and 0xFFFF are equivalent, and both must be preserved.
		for _, p := range zero[1:3] {
			makeZeroSum(p)
		}
		binary.BigEndian.PutUint16(zero[2][36:], 0xFFFF)
		add(zero...)

		before := make([][]byte, len(sent))
		for i, p := range sent {
			before[i] = bytes.Clone(p)
		}
		written := make(chan error, 1)
		go func() { written <- in.Write(sent) }()
		got := nettest.ReadPackets(t, out, len(sent), forServer)
		if err := <-written; err != nil {
			t.Fatal(err)
		}
		for i, p := range before {
			if !bytes.Equal(p, sent[i]) {
				t.Fatalf("Write changed packet %d", i)
			}
			if want := oneHopOn(p); !bytes.Equal(got[i], want) {
				t.Errorf("packet %d: got % x\nwant % x", i, got[i][:60], want[:min(60, len(want))])
			}
		}
		if joined := in.Stats().Joined; offload != (joined >= 20) || !offload && joined != 0 {
			t.Errorf("%d packets joined", joined)
		}
	})
}

// makeZeroSum changes a TCP segment so that its checksum computes to zero.
func makeZeroSum(p []byte) {
	binary.BigEndian.PutUint16(p[len(p)-2:], 0)
	nettest.SetTCPChecksum(p, header.IPv4MinimumSize)
	binary.BigEndian.PutUint16(p[len(p)-2:], header.TCP(p[header.IPv4MinimumSize:]).Checksum())
	nettest.SetTCPChecksum(p, header.IPv4MinimumSize)
}

// oneHopOn returns the packet as it would be after one router.
func oneHopOn(p []byte) []byte {
	p = bytes.Clone(p)
	if p[0]>>4 == 6 {
		p[7]--
		return p
	}
	p[8]--
	header.IPv4(p).SetChecksum(0)
	header.IPv4(p).SetChecksum(^header.IPv4(p).CalculateChecksum())
	return p
}

// A malformed packet does not hold up the others, and is counted.
func TestTUNWriteRefused(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24"), Offload: offload})
		ping := nettest.ICMP(nettest.Client4, netip.MustParseAddr("10.99.0.1"), 8, make([]byte, 20))
		if err := d.AddRoute(netip.MustParsePrefix("10.1.0.0/24")); err != nil {
			t.Fatal(err)
		}
		err := d.Write([][]byte{make([]byte, 40), ping, {}})
		if err == nil || !strings.Contains(err.Error(), "packet 1 of 3, 40 bytes") {
			t.Errorf("error %v", err)
		}
		if got := d.Stats().Refused; got != 2 && got != 1 { // The kernel may accept an empty write without an error.
			t.Errorf("%d refused", got)
		}
		answer := nettest.ReadPackets(t, d, 1, func(p []byte) bool { var h ip.Header; return h.Parse(p) == nil && h.Dst() == nettest.Client4 })[0]
		if answer[20] != 0 {
			t.Errorf("type %d, want an echo reply", answer[20])
		}
	})
}

// The wrappers allocate nothing per packet.
func TestTUNAllocations(t *testing.T) {
	if nettest.Race {
		t.Skip("the race detector allocates")
	}
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.99.0.1/24"), Offload: offload})
		if err := d.AddRoute(netip.MustParsePrefix("10.1.0.0/24")); err != nil {
			t.Fatal(err)
		}
		pings := [][]byte{nettest.ICMP(nettest.Client4, netip.MustParseAddr("10.99.0.1"), 8, make([]byte, 20))}
		others := segments(20, 1000, nil) // No socket receives these.
		bufs, sizes := nettest.Buffers(d)
		var failed error
		got := testing.AllocsPerRun(50, func() {
			if err := d.Write(others); err != nil {
				failed = err
			}
			if err := d.Write(pings); err != nil {
				failed = err
			}
			if _, err := d.Read(bufs, sizes); err != nil {
				failed = err
			}
		})
		if failed != nil {
			t.Fatalf("moving the packets: %v", failed)
		}
		if got != 0 {
			t.Errorf("%v allocations for 21 packets written and one read", got)
		}
	})
}

func TestTUNCloseWakesRead(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		d := openTestTUN(t, Config{Offload: offload})
		got := make(chan error, 1)
		go func() {
			bufs, sizes := nettest.Buffers(d)
			for {
				if _, err := d.Read(bufs, sizes); err != nil {
					got <- err
					return
				}
			}
		}()
		time.Sleep(20 * time.Millisecond)
		d.Close()
		select {
		case err := <-got:
			if !errors.Is(err, os.ErrClosed) {
				t.Error(err)
			}
		case <-time.After(nettest.HangGuard):
			t.Error("Read waits on")
		}
	})
}

// A blocked Read fails when another program removes the interface.
func TestTUNRemoved(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		d := openTestTUN(t, Config{Offload: offload})
		link, err := netlink.LinkByName(d.Name())
		if err != nil {
			t.Fatal(err)
		}
		if err := netlink.LinkDel(link); err != nil {
			t.Fatal(err)
		}
		bufs, sizes := nettest.Buffers(d)
		for err == nil {
			_, err = d.Read(bufs, sizes)
		}
		if !errors.Is(err, ErrGone) {
			t.Errorf("Read: %v", err)
		}
		if err := d.Write([][]byte{nettest.Segment{}.Bytes()}); !errors.Is(err, ErrGone) {
			t.Errorf("Write: %v", err)
		}
		if err := d.Close(); err != nil {
			t.Errorf("Close: %v", err)
		}
	})
}
