package engine

import (
	"crypto/tls"
	"encoding/binary"
	"io"
	"math"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"

	"sheaf/engine/lane"
	"sheaf/engine/lane/fairqueue"
	"sheaf/engine/limit"
	"sheaf/engine/packet/packettest"
	"sheaf/engine/tlsterm"
	"sheaf/netstack"
	"sheaf/netstack/tlsproxy"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// routed drains a lane and returns the numbers in bytes 24 to 27 of its packets.
func routed(l *lane.Lane) (numbers []uint32) {
	for _, p := range l.Queue.Take(nil, 0, math.MaxInt, false) {
		numbers = append(numbers, binary.BigEndian.Uint32(p.Data[24:]))
	}
	return numbers
}

// Each packet of a mixed batch reaches its lane once and in order.
func TestReadIsSortedByLane(t *testing.T) {
	g, _ := hub(t, map[string]string{"broker": "10.2.0.0/24", "other": "10.3.0.0/24"})
	ways := []struct {
		dst  string
		port uint16
		lane *lane.Lane
	}{
		{"10.2.0.10", 1883, g.path.peers.ByName("broker").Lanes[tunnel.ClassMessages]},
		{"10.2.0.10", 443, g.path.peers.ByName("broker").Lanes[tunnel.ClassBulk]},
		{"10.3.0.10", 1883, g.path.peers.ByName("other").Lanes[tunnel.ClassMessages]},
		{"10.9.0.10", 1883, nil},
	}
	number := uint32(0)
	for read := range 3 {
		var packets [][]byte
		want := make([][]uint32, len(ways))
		for i := range 40 {
			k := (i*i + read) % len(ways)
			p := append(packettest.UDP("10.1.0.7", ways[k].dst), make([]byte, 8)...)
			p[9] = ip.TCP
			binary.BigEndian.PutUint16(p[22:], ways[k].port)
			binary.BigEndian.PutUint32(p[24:], number)
			packets = append(packets, p)
			want[k] = append(want[k], number)
			number++
		}
		g.path.outbound.route(fromHost, packets...)
		for k, way := range ways {
			if way.lane == nil {
				continue
			}
			got := routed(way.lane)
			if len(got) != len(want[k]) {
				t.Fatalf("read %d, way %d: %d packets of %d", read, k, len(got), len(want[k]))
			}
			for i := range got {
				if got[i] != want[k][i] {
					t.Fatalf("read %d, way %d: %v, want %v", read, k, got, want[k])
				}
			}
		}
	}
	if got := g.path.outbound.unroutable.Load(); got == 0 {
		t.Error("nothing was unroutable")
	}
}

func TestRouteDoesNotAllocate(t *testing.T) {
	g, _ := hub(t, map[string]string{"broker": "10.2.0.0/24"})
	l := g.path.peers.ByName("broker").Lanes[tunnel.ClassMessages]
	packets := [][]byte{syn(1), syn(2), syn(3)}
	var batch []*fairqueue.Packet
	if n := testing.AllocsPerRun(100, func() {
		g.path.outbound.route(fromHost, packets...)
		batch = l.Queue.Take(batch, 0, math.MaxInt, false)
		l.Queue.Recycle(batch)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

// A source is a Port that has a number of packets to read.
type source struct {
	sink
	left   int
	packet []byte
}

func (s *source) Read(bufs [][]byte, sizes []int) (int, error) {
	if s.left == 0 {
		return 0, io.EOF
	}
	s.left--
	sizes[0] = copy(bufs[0], s.packet)
	return 1, nil
}

// No packet is lost or duplicated when two ports are read at once.
func TestConcurrentInputs(t *testing.T) {
	g, _ := hub(t, map[string]string{"clients": "10.1.0.0/16"})
	l := g.path.peers.ByName("clients").Lanes[tunnel.ClassMessages]
	var pumps sync.WaitGroup
	for range 2 {
		port := &source{left: 2000, packet: packettest.TCP(netip.MustParseAddrPort("10.2.0.10:8883"), netip.MustParseAddrPort("10.1.0.7:40001"))}
		pumps.Go(func() { _ = g.path.outbound.run(input{port: port, from: fromHost}) })
	}
	pumps.Wait()
	if got := len(l.Queue.Take(nil, 0, math.MaxInt, false)); got != 4000 {
		t.Errorf("%d packets are queued, want 4000", got)
	}
}

// Both directions of a conversation share a lane, whatever extension headers are in
// its packets, and all fragments of a datagram do.
func TestClass(t *testing.T) {
	g, _ := hub(t, nil)
	v4 := func(proto byte, sport, dport uint16) []byte {
		b := packettest.UDP("10.1.0.7", "10.2.0.10")
		b[9] = proto
		binary.BigEndian.PutUint16(b[20:], sport)
		binary.BigEndian.PutUint16(b[22:], dport)
		return b
	}
	v6 := func(next byte, rest ...byte) []byte {
		b := packettest.UDP("fd01::7", "fd02::10")
		b[6] = next
		return append(b[:40], rest...)
	}
	toBroker := []byte{0x9C, 0x40, 7, 0x5B, 0, 8, 0, 0} // 40000 to 1883
	options := []byte{6, 0, 1, 4, 0, 0, 0, 0}
	fragment := func(fields byte, rest ...byte) []byte {
		return v6(44, append([]byte{6, 0, 0, fields, 0, 0, 0, 1}, rest...)...)
	}
	part := func(fields byte) []byte {
		b := v4(6, 40000, 1883)
		b[6], b[7] = 0x20, fields
		return b
	}
	for _, tt := range []struct {
		name   string
		packet []byte
		want   tunnel.Class
	}{
		{"to the broker", v4(6, 40000, 1883), tunnel.ClassMessages},
		{"from the broker", v4(6, 1883, 40000), tunnel.ClassMessages},
		{"to the broker over TLS", v4(6, 40000, 8883), tunnel.ClassMessages},
		{"ping", v4(1, 0, 0), tunnel.ClassMessages},
		{"other TCP", v4(6, 40000, 443), tunnel.ClassBulk},
		{"other UDP", v4(17, 40000, 53), tunnel.ClassBulk},
		{"GRE", v4(47, 40000, 1883), tunnel.ClassBulk},
		{"first fragment", part(0), tunnel.ClassBulk},
		{"later fragment, which looks like a broker's", part(9), tunnel.ClassBulk},
		{"ports cut off", v4(6, 0, 1883)[:23], tunnel.ClassBulk},
		{"malformed, and would look like a broker's", packettest.Set(v4(6, 40000, 1883), 0, 0x44), tunnel.ClassBulk},
		{"IPv6", v6(6, toBroker...), tunnel.ClassMessages},
		{"IPv6 ping", v6(58, 128, 0), tunnel.ClassMessages},
		{"IPv6 hop-by-hop", v6(0, append(options, toBroker...)...), tunnel.ClassMessages},
		{"IPv6 destination options", v6(60, append(options, toBroker...)...), tunnel.ClassMessages},
		{"IPv6 destination options, ping", v6(60, append([]byte{58}, options[1:]...)...), tunnel.ClassMessages},
		{"IPv6 atomic fragment", fragment(0, toBroker...), tunnel.ClassMessages},
		{"IPv6 first fragment", fragment(1, toBroker...), tunnel.ClassBulk},
		{"IPv6 later fragment, which looks like a broker's", fragment(9, toBroker...), tunnel.ClassBulk},
		{"IPv6 extension header cut off", v6(60, options[:7]...), tunnel.ClassBulk},
	} {
		if got := g.path.outbound.classify(packettest.Header(tt.packet)); got != tt.want {
			t.Errorf("%s: the class is %v, want %v", tt.name, got, tt.want)
		}
	}
}

// Unroutable packets get ICMP errors up to the rate limit. ICMP errors themselves get none.
func TestReject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, out := hub(t, nil)
		for range 20 {
			g.path.outbound.route(fromHost, syn(1))
		}
		g.path.outbound.route(fromHost, icmpError4())
		g.path.outbound.route(fromHost, syn(1)[:19])
		g.path.outbound.route(fromHost, nil)
		var s Status
		g.path.outbound.report(&s)
		if got := s.Losses; got.Malformed != 2 || got.Reasons()["malformed"] != 2 {
			t.Errorf("the losses are %+v, want 2 malformed packets", got)
		}
		if len(out.packets) != limit.ICMPFlowBurst || g.path.outbound.unroutable.Load() != 21 {
			t.Errorf("%d answers, %d unroutable", len(out.packets), g.path.outbound.unroutable.Load())
		}
		for _, b := range out.packets {
			if h := packettest.Header(b); h.Src().String() != "10.2.0.10" || h.Dst().String() != "10.1.0.7" || b[20] != 3 || b[21] != 0 {
				t.Errorf("answered with % x", b)
			}
		}
	})
}

// An ICMP error about a terminated TLS connection goes to the stack that has the connection.
func TestRejectReachesTLSStack(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		server, client := netip.MustParseAddrPort("10.2.0.10:8883"), netip.MustParseAddrPort("10.1.0.7:40001")
		front := tlsproxy.NewServer(tlsproxy.ServerConfig{To: echoServer(t).(*net.TCPAddr).AddrPort(), Config: func() *tls.Config { return new(tls.Config) }})
		stack, err := tlsterm.NewStack(netstack.TerminateConfig{TLS: map[netip.AddrPort]*tlsproxy.Server{server: front}}, netstack.StackConfig{})
		if err != nil {
			t.Fatal(err)
		}
		defer stack.Close()
		g, out := hub(t, nil)
		g.path.local.tlsStack = stack
		for want, port := range []uint16{8883, 1883} {
			g.path.outbound.route(fromHost, packettest.TCP(netip.AddrPortFrom(server.Addr(), port), client))
			if len(out.packets) != want {
				t.Errorf("from port %d: %d errors went to the main port, want %d", port, len(out.packets), want)
			}
		}
	})
}

func BenchmarkSelectLane(b *testing.B) {
	g, _ := hub(b, map[string]string{"broker": "10.2.0.0/24 fd02::/64"})
	for name, packet := range map[string][]byte{"IPv4": syn(40000), "IPv6": packettest.UDP("fd01::7", "fd02::10")} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if g.path.outbound.selectLane(0, fromHost, packet) == nil {
					b.Fatal("not routed")
				}
			}
		})
	}
}

// syn returns a packet of one of many flows.
func syn(flow int) []byte {
	p := packettest.UDP("10.1.0.7", "10.2.0.10")
	p[9] = ip.TCP
	binary.BigEndian.PutUint16(p[20:], uint16(flow))
	return p
}

func icmpError4() []byte {
	p := packettest.UDP("10.1.0.7", "10.2.0.10")
	p[9], p[20] = ip.ICMP, 3
	return p
}
