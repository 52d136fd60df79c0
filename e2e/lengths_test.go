//go:build linux

package e2e

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/google/gopacket/pcapgo"
	"golang.org/x/sys/unix"

	"sheaf/e2e/internal/lab"
)

// injection configures the inject role, which writes raw packets with inconsistent length fields to an
// interface. This requires root.
type injection struct {
	Device string
	From   netip.Addr // IPv4
	To     netip.Addr
}

// injected returns the test packets. Those in whole have an IP header, and those in junk do not.
func injected(from, to netip.Addr) (whole, junk [][]byte) {
	packet := func(length, says int) []byte {
		p := make([]byte, length)
		for i := range p {
			p[i] = byte(i)
		}
		h := append(append([]byte{0x45, 0, 0, 0, 0, 0, 0x40, 0, 64, 253, 0, 0}, from.AsSlice()...), to.AsSlice()...)
		binary.BigEndian.PutUint16(h[2:], uint16(says))
		copy(p, h)
		return p
	}
	for _, l := range [][2]int{{20, 20}, {21, 20}, {20, 21}, {100, 60}, {60, 100}, {100, 0}, {100, 19}, {100, 65535}, {1500, 1500}, {1500, 1499}} {
		whole = append(whole, packet(l[0], l[1]))
	}
	options := packet(24, 24)
	options[0] = 0x4F // says 60 bytes of header
	whole = append(whole, options)
	short6 := append([]byte{0x60}, make([]byte, 38)...)
	junk = [][]byte{{0x45}, packet(19, 19), short6, append([]byte{0x75}, make([]byte, 60)...), make([]byte, 1500)}
	return whole, junk
}

func inject(a injection) (sent int, err error) {
	link, err := net.InterfaceByName(a.Device)
	if err != nil {
		return 0, err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return 0, err
	}
	defer unix.Close(fd)
	lab.SignalReady()
	whole, junk := injected(a.From, a.To)
	for _, p := range append(junk, whole...) {
		to := unix.SockaddrLinklayer{Ifindex: link.Index, Protocol: 8} // ETH_P_IP, in network order
		if err := unix.Sendto(fd, p, 0, &to); err != nil {
			return sent, err
		}
		sent++
	}
	return sent, nil
}

// rawPackets returns the packets of a finished capture at their captured length. In contrast, stop relies on their
// IP length fields.
func rawPackets(c *lab.Capture) (packets [][]byte) {
	c.T.Helper()
	f, err := os.Open(c.Path)
	if err != nil {
		c.T.Fatal(err)
	}
	defer f.Close()
	r, err := pcapgo.NewReader(f)
	if err != nil {
		c.T.Fatal(err)
	}
	for {
		p, _, err := r.ReadPacketData()
		if errors.Is(err, io.EOF) {
			return packets
		}
		if err != nil {
			c.T.Fatal(err)
		}
		packets = append(packets, p)
	}
}

// Packets from the TUN interface are carried unchanged even if their length fields are wrong. Non-IP data is
// dropped and counted.
func TestMalformedPacketLengths(t *testing.T) {
	lab.Parallel(t)
	for _, offload := range []bool{true, false} {
		t.Run(map[bool]string{true: "offload", false: "plain"}[offload], func(t *testing.T) {
			l := lab.New(t, 2)
			gateways := l.Tunnel(lab.TunnelOptions{Offload: offload})
			a, b := l.Clients(), l.Broker()
			at := b.Capture(2048)
			whole, junk := injected(a.Host4, b.Host4)
			var sent int
			a.Router.StartRole("inject", injection{"sheaf0", a.Host4, b.Host4}).Wait(&sent)
			if sent != len(whole)+len(junk) {
				t.Fatalf("%d sent", sent)
			}
			lab.Eventually(t, lab.HangGuard, func() string {
				s := gateways[1].MustStatus().Peers[0].Received
				return lab.MissingUnless(s.Packets >= uint64(len(whole)), "packets have not come")
			})
			time.Sleep(100 * time.Millisecond) // until tcpdump has them
			at.Packets()
			packets := rawPackets(at)
			for i, want := range whole {
				found := false
				for _, p := range packets {
					found = found || bytes.Equal(p, want)
				}
				if !found {
					t.Errorf("packet %d, % x... of %d bytes, did not come out", i, want[:20], len(want))
				}
			}
			if got := gateways[0].MustStatus(); got.Losses.Malformed != uint64(len(junk)) || got.Losses.Unsplit != 0 {
				t.Errorf("losses %+v, want %d malformed", got.Losses, len(junk))
			}
			a.LAN.Ping(true, b.Host4.String())
			lab.WantNothingLost(t, gateways...)
		})
	}
}

// BIG TCP segments of more than 64 KiB from the LAN are split to a size that the TUN interface accepts.
func TestBigTCP(t *testing.T) {
	l := lab.New(t, 2)
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true})
	a, b := l.Clients(), l.Broker()
	for n, device := range map[*lab.Node]string{a.LAN: "eth0", a.Router: "lan0"} {
		n.Run("ethtool", "-K", device, "tx", "on", "rx", "on", "sg", "on", "tso", "on", "gso", "on", "gro", "on")
		if out, err := n.Try("ip", "link", "set", device, "gso_max_size", "185000", "gro_max_size", "185000"); err != nil {
			t.Skipf("needs a kernel and ip(8) with BIG TCP: %v\n%s", err, out)
		}
	}
	if out, err := a.Router.Try("ip", "link", "set", "sheaf0", "gso_max_size", "185000"); err == nil {
		t.Logf("the device may be told of more: %s", out)
	}
	// Without this, the size of a segment follows the rate that the machine achieves.
	a.LAN.Sysctl("net.ipv4.tcp_min_tso_segs=128", "net.ipv4.tcp_congestion_control=reno")
	seen := lab.Launch(t, "tcpdump on lan0", a.Router.Command("tcpdump", "-i", "lan0", "-n", "-l", "-c", "1", "--immediate-mode", "ip6 and greater 65600"))
	seen.AwaitOutput("listening on")
	server := lab.Launch(t, "iperf3 server", b.LAN.Command("iperf3", "-s", "-1", "-B", b.Host6.String()))
	b.LAN.AwaitListening(":5201")
	out, err := lab.RunFor(a.LAN.Command("iperf3", "-6", "-c", b.Host6.String(), "-B", a.Host6.String(), "-n", "40M", "-l", "1M"), lab.HangGuard)
	if err != nil {
		t.Fatalf("iperf3: %v\n%s", err, out)
	}
	<-server.Done
	for i, g := range gateways {
		if s := g.MustStatus(); s.Losses.Malformed+s.Losses.Unsplit > 0 || s.Peers[0].Lanes[0].Epochs+s.Peers[0].Lanes[1].Epochs != 2 {
			t.Errorf("gateway %d: %+v, lanes %+v", i, s.Losses, s.Peers[0].Lanes)
		}
	}
	lab.Eventually(t, lab.HangGuard, func() string {
		return lab.MissingUnless(!seen.Running(), "no segment of more than 64 KiB reached the gateway")
	})
}
