//go:build linux

package tun

import (
	"bytes"
	"encoding/binary"
	"errors"
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"sheaf/netstack/internal/nettest"
	"sheaf/netstack/internal/packet"
)

// A packet of maximum size passes in both directions. The kernel delivers no longer one, and Write rejects and
// counts it and then continues.
func TestTUNLongest(t *testing.T) {
	nettest.EachMode(t, func(t *testing.T, offload bool) {
		nettest.EnterNamespace(t)
		d := openTestTUN(t, Config{MTU: packet.MaxSize, Offload: offload, Addresses: nettest.Prefixes("10.99.0.1/24")})
		ofLength := func(length int) []byte {
			p := nettest.Segment{Src: nettest.Client4, Dst: nettest.Server4, Payload: make([]byte, length-40)}.Bytes()
			p[9] = 253 // Use an experimental protocol, so that nothing joins or checks the packet.
			binary.BigEndian.PutUint16(p[2:], uint16(length))
			return p
		}
		link, err := net.InterfaceByName(d.Name())
		if err != nil {
			t.Fatal(err)
		}
		raw, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(raw)
		to := &unix.SockaddrLinklayer{Ifindex: link.Index, Protocol: 8} // ETH_P_IP, in network order
		long := ofLength(packet.MaxSize)
		if err := unix.Sendto(raw, append(long, 0), 0, to); !errors.Is(err, unix.EMSGSIZE) {
			t.Errorf("a byte more: %v", err)
		}
		if err := unix.Sendto(raw, long, 0, to); err != nil {
			t.Fatal(err)
		}
		// Skip any IPv6 announcements that came first.
		if got := nettest.ReadPackets(t, d, 1, func(p []byte) bool { return len(p) > 1000 })[0]; !bytes.Equal(got, long) {
			t.Errorf("read %d bytes, or others", len(got))
		}
		if err := d.Write([][]byte{long}); err != nil || d.Stats().Refused != 0 {
			t.Errorf("written: %v", err)
		}
		err = d.Write([][]byte{nil, append(long, 0)[:packet.MaxSize+1], ofLength(100)})
		if got := d.Stats().Refused; err == nil || got != map[bool]uint64{true: 2, false: 1}[offload] {
			t.Errorf("%d refused, %v", got, err) // Without offloads, the kernel accepts the oversized packet and then drops it.
		}
	})
}
