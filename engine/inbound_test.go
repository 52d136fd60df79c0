package engine

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/packet/packettest"
	"sheaf/engine/routing/peers"
	"sheaf/engine/status"
	"sheaf/netstack"
	"sheaf/netstack/tun"
	"sheaf/tunnel"
)

// A peer may send one burst and then its rate, without affecting other peers.
func TestRate(t *testing.T) {
	for name, rate := range map[string]config.Rate{"packets": {Packets: 1000}, "bytes": {Bytes: 28_000}} {
		synctest.Test(t, func(t *testing.T) {
			g, out := hub(t, map[string]string{"a": "10.1.0.0/16", "b": "10.3.0.0/16"})
			for _, p := range g.path.peers.All() {
				if err := p.Configure(&Config{Rate: config.Rate{Packets: 5000, Burst: Duration{Duration: time.Second, Set: true}}}, &Peer{Rate: rate}); err != nil {
					t.Fatal(err)
				}
			}
			send := func(peer string, class tunnel.Class, n, want int) {
				t.Helper()
				p := g.path.peers.ByName(peer)
				out.packets = nil
				g.path.inbound.deliver(p, class, slices.Repeat([][]byte{packettest.UDP(map[string]string{"a": "10.1.0.7", "b": "10.3.0.7"}[peer], "10.2.0.10")}, n))
				if refused := p.Refused.Rate.Swap(0); len(out.packets) != want || refused != uint64(n-want) {
					t.Errorf("%s: %d of %d pass and %d are refused, want %d to pass", name, len(out.packets), n, refused, want)
				}
			}
			send("a", tunnel.ClassMessages, 1000, 1000)
			send("a", tunnel.ClassMessages, 1, 0)
			send("b", tunnel.ClassMessages, 409_500, 1000)
			time.Sleep(100 * time.Millisecond)
			send("a", tunnel.ClassBulk, 1, 0)
			send("a", tunnel.ClassMessages, 101, 100)
			time.Sleep(time.Hour)
			send("a", tunnel.ClassBulk, 8192, 500)
			send("a", tunnel.ClassMessages, 8192, 500)
		})
	}
}

// A peer that has the port to itself gets the full quantum.
func TestQuantumIsSmallWhileShared(t *testing.T) {
	var at contention
	a, b := &peers.Peer{}, &peers.Peer{}
	got := [...]int{at.quantum(0, a), at.quantum(1, a), at.quantum(2, b), at.quantum(time.Second+1, b), at.quantum(time.Second+2, b)}
	if got != [...]int{fullQuantum, fullQuantum, sharedQuantum, sharedQuantum, fullQuantum} {
		t.Errorf("the quanta are %v, want two full ones, two shared ones and a full one", got)
	}
}

// A peer may send from its own subnets, and may relay ICMP errors about packets that were sent to them.
func TestDeliver(t *testing.T) {
	g, out := hub(t, map[string]string{
		"broker":  "10.2.0.0/24 fd02::/64",
		"clients": "10.1.0.0/16 10.2.0.128/25 fd01::/64",
	})
	about := func(src, dst, from string) []byte {
		return netstack.AppendUnreachable(nil, packettest.UDP(src, dst), netstack.NoHost, netip.MustParseAddr(from))
	}
	truncated := about("10.1.0.7", "10.2.0.10", "172.16.2.2")[:20+8+19]
	binary.BigEndian.PutUint16(truncated[2:], uint16(len(truncated)))
	forged := about("10.1.0.7", "10.2.0.10", "172.16.2.2")
	copy(forged[16:20], []byte{10, 1, 0, 8})
	for _, tt := range []struct {
		name   string
		packet []byte
		ok     bool
	}{
		{"from its prefix", packettest.UDP("10.2.0.10", "10.1.0.7"), true},
		{"malformed behind its addresses", packettest.Set(packettest.UDP("fd02::10", "fd01::7"), 6, 60), true},
		{"from elsewhere", packettest.UDP("172.16.2.2", "10.1.0.7"), false},
		{"from the longer prefix of another", packettest.UDP("10.2.0.200", "10.1.0.7"), false},
		{"from the last address before that", packettest.UDP("10.2.0.127", "10.1.0.7"), true},
		{"an error from its prefix about anything", about("10.1.0.7", "10.7.0.1", "10.2.0.10"), true},
		{"of a router", about("10.1.0.7", "10.2.0.10", "172.16.2.2"), true},
		{"of a router, IPv6", about("fd01::7", "fd02::10", "fd16::2"), true},
		{"of a router, to one of no peer", about("10.9.0.7", "10.2.0.10", "172.16.2.2"), true},
		{"about what is behind nobody", about("10.1.0.7", "10.7.0.10", "172.16.2.2"), false},
		{"about what is behind another", about("10.9.0.7", "10.1.0.7", "172.16.2.2"), false},
		{"about what the longer prefix sends to another", about("10.1.0.7", "10.2.0.200", "172.16.2.2"), false},
		{"about what it sent itself", about("10.2.0.11", "10.2.0.10", "172.16.2.2"), false},
		{"to another than who sent it", forged, false},
		{"truncated", truncated, false},
		{"IPv6 about IPv4", append(about("fd01::7", "fd02::10", "fd16::2")[:48:48], packettest.UDP("10.1.0.7", "10.2.0.10")...), false},
		{"nothing", nil, false},
	} {
		p := g.path.peers.ByName("broker")
		out.packets = nil
		p.Refused.Source.Store(0)
		g.path.inbound.deliver(p, tunnel.ClassMessages, [][]byte{tt.packet})
		if ok := len(out.packets) == 1; ok != tt.ok || p.Refused.Source.Load() != map[bool]uint64{true: 0, false: 1}[ok] {
			t.Errorf("%s: delivered %v, %d refused", tt.name, ok, p.Refused.Source.Load())
		}
		if tt.ok && len(out.packets) == 1 && fmt.Sprint(out.packets[0]) != fmt.Sprint(tt.packet) {
			t.Errorf("%s: changed", tt.name)
		}
	}
}

// discard is a Port that drops what is written.
type discard struct{ sink }

func (*discard) Write([][]byte) error { return nil }

func TestDeliverDoesNotAllocate(t *testing.T) {
	g, _ := hub(t, map[string]string{"plant": "10.1.0.0/16"})
	g.path.local.main = new(discard)
	p, packets := g.path.peers.ByName("plant"), [][]byte{syn(1), syn(2)}
	if n := testing.AllocsPerRun(100, func() { g.path.inbound.deliver(p, tunnel.ClassMessages, packets) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkFilter(b *testing.B) {
	g, _ := hub(b, map[string]string{"plant": "10.1.0.0/16"})
	g.router.SetLocal(g.cfg, aHost, true)
	p, packets := g.path.peers.ByName("plant"), [][]byte{syn(1)}
	b.ReportAllocs()
	for b.Loop() {
		if len(g.path.inbound.filter(0, p, packets)) != 1 {
			b.Fatal("refused")
		}
	}
}

func TestDeliverTranslatesACopy(t *testing.T) {
	g, out := hub(t, map[string]string{"a": "10.128.1.0/24", "b": "10.128.2.0/24"})
	p := g.path.peers.ByName("a")
	table := &Peer{Allowed: Prefixes{{Prefix: netip.MustParsePrefix("10.128.1.0/24")}}, Map: map[string]string{"192.168.1.0/24": "10.128.1.0/24"}}
	if err := p.Configure(new(Config), table); err != nil {
		t.Fatal(err)
	}
	decoded := packettest.UDP("192.168.1.7", "10.2.0.10")
	g.path.inbound.deliver(p, tunnel.ClassMessages, [][]byte{decoded, packettest.UDP("192.168.2.7", "10.2.0.10"), packettest.UDP("192.168.1.7", "10.128.2.7")})
	if len(out.packets) != 1 || packettest.Header(out.packets[0]).Src().String() != "10.128.1.7" || p.Refused.Load() != (status.Refusals{Source: 1, Reach: 1}) {
		t.Errorf("delivered %x, refused %+v", out.packets, p.Refused.Load())
	}
	if packettest.Header(decoded).Src().String() != "192.168.1.7" {
		t.Error("the decoder's packet was modified")
	}
}

func TestSupernetExcludesLocalSources(t *testing.T) {
	g, _ := hub(t, map[string]string{"hub": "0.0.0.0/0 ::/0"})
	g.router.SetLocal(g.cfg, tun.HostNetworks{Routed: []netip.Prefix{netip.MustParsePrefix("10.1.0.0/24"), netip.MustParsePrefix("fd01::/64")}}, true)
	for source, want := range map[string]bool{
		"10.1.1.0": true, "203.0.113.1": true, "fd02::1": true,
		"10.1.0.255": false, "fd01::1": false, "169.254.0.7": false, "fe80::1": false, "224.0.0.1": false, "::ffff:10.1.0.7": false,
	} {
		if got := g.router.BelongsTo(netip.MustParseAddr(source), g.path.peers.ByName("hub")); got != want {
			t.Errorf("%s belongs to the peer: %v", source, got)
		}
	}
}
