//go:build linux

package tun

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/netstack/internal/nettest"
	"sheaf/parsers/ip"
)

// Queued packets are read in as few batches as possible, in order and with complete checksums, even if a batch
// ends inside a super-segment.
func TestTUNReadsBatches(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		d := openTestTUN(t, Config{Addresses: nettest.Prefixes("10.2.0.1/24", "fd02::1/64"), Offload: offload})
		defer time.AfterFunc(10*time.Second, func() { d.Close() }).Stop()
		bufs, sizes := nettest.Buffers(d)
		for _, to := range []netip.Addr{nettest.Server4, nettest.Server6} {
			for _, c := range []struct{ packets, together, batch int }{
				{1, 1, tunBatch}, {tunBatch, 1, tunBatch}, {tunBatch + 1, 1, tunBatch}, {200, 50, tunBatch}, {21, 7, 2},
			} {
				sent := sendNumbers(t, to, c.packets, c.together)
				var got []byte
				for len(got) < len(sent) {
					n, err := d.Read(bufs[:c.batch], sizes)
					if err != nil || n < min(c.batch, len(sent)-len(got)) {
						t.Fatalf("%v, %+v: %d packets after %d, %v", to, c, n, len(got), err)
					}
					for i := range n {
						if p := bufs[i][:sizes[i]]; forServer(p) {
							got = append(got, checkedUDP(t, p)...)
						}
					}
				}
				if !bytes.Equal(got, sent) {
					t.Errorf("to %v with %+v, the payloads read are %v, want those that were sent", to, c, got)
				}
			}
		}
	})
}

// sendNumbers sends n one-byte datagrams, in super-segments of together datagrams each.
func sendNumbers(t *testing.T, to netip.Addr, n, together int) (sent []byte) {
	t.Helper()
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	raw, _ := c.SyscallConn()
	raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_UDP, unix.UDP_SEGMENT, 1) })
	if err != nil {
		t.Skipf("needs UDP_SEGMENT, of Linux 4.18: %v", err)
	}
	for i := range n {
		sent = append(sent, byte(i))
	}
	for some := range slices.Chunk(sent, together) {
		if _, err := c.Write(some); err != nil {
			t.Fatal(err)
		}
	}
	return sent
}

// checkedUDP verifies a datagram's lengths and checksums, and returns its payload.
func checkedUDP(t *testing.T, p []byte) []byte {
	t.Helper()
	var h ip.Header
	_ = h.Parse(p)
	udp := header.UDP(h.Payload())
	src, dst := h.Src(), h.Dst()
	if h.Total() != len(p) || int(udp.Length()) != len(udp) || !udp.IsChecksumValid(src, dst, checksum.Checksum(udp.Payload(), 0)) ||
		h.Version == 4 && !header.IPv4(p).IsChecksumValid() {
		t.Fatalf("not finished: % x", p)
	}
	return udp.Payload()
}
