package engine

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/adoption/steer"
	"sheaf/engine/config"
	"sheaf/engine/packet/packettest"
	"sheaf/engine/routing/adopted"
	"sheaf/engine/routing/peers"
	"sheaf/engine/status"
	"sheaf/netstack"
	"sheaf/netstack/tun"
	"sheaf/parsers"
	"sheaf/parsers/ip"
)

func prefixList(list string) (all []netip.Prefix) {
	for s := range strings.FieldsSeq(list) {
		all = append(all, netip.MustParsePrefix(s))
	}
	return all
}

// aHost has a private LAN and a public one, and a route to a cloud's metadata.
var aHost = tun.HostNetworks{
	Own:    prefixList("127.0.0.0/8 10.2.0.1/32 10.2.0.255/32 10.99.0.2/32 192.0.2.2/32 fd02::1/128"),
	Routed: prefixList("10.2.0.0/24 198.51.100.0/24 169.254.169.254/32 fe80::/64"),
}

// onHost returns a gateway with a device on aHost, and its peer "plant" with a reach, which
// is the default where it is empty.
func onHost(t *testing.T, reach string) (*Gateway, *peers.Peer) {
	t.Helper()
	g, _ := hub(t, map[string]string{"plant": "10.1.0.0/16 10.99.0.0/24 fd01::/64", "other": "10.3.0.0/16"})
	g.router.SetLocal(g.cfg, aHost, true)
	p := g.path.peers.ByName("plant")
	if err := p.Configure(&Config{}, &Peer{Reach: append([]string(nil), strings.Fields(reach)...)}); err != nil {
		t.Fatal(err)
	}
	return g, p
}

func passes(g *Gateway, now time.Duration, p *peers.Peer, packet []byte) bool {
	return len(g.path.inbound.filter(now, p, [][]byte{packet})) == 1
}

func TestReach(t *testing.T) {
	const near = "10.2.0.10 172.16.0.1 198.51.100.7 fd02::10"
	const own = "10.2.0.1 10.2.0.255 10.99.0.2 192.0.2.2 127.0.0.1 fd02::1"
	const all = near + " " + own + " 10.3.0.7 10.3.1.7 203.0.113.1 169.254.169.254 224.0.0.1 255.255.255.255 0.0.0.0 fe80::1 ff02::1 2001:db8::1 ::ffff:10.2.0.1"
	for reach, want := range map[string]string{
		"":               near,
		"local gateway":  near + " " + own,
		"peers":          "10.3.0.7 10.3.1.7",
		"10.0.0.0/8":     "10.2.0.10",
		"10.2.0.0/15":    "10.2.0.10",
		"10.3.0.0/16":    "10.3.0.7 10.3.1.7",
		"10.3.1.0/24":    "10.3.1.7",
		"10.2.0.0/31":    "",
		"10.2.0.1":       "10.2.0.1",
		"192.0.0.0/4":    "198.51.100.7 203.0.113.1",
		"10.99.0.2:1883": "10.99.0.2",
		"[fd02::1]:1883": "fd02::1",
		"10.99.0.2:1884": "",
	} {
		g, p := onHost(t, reach)
		var got []string
		for dst := range strings.FieldsSeq(all) {
			src := "10.1.0.7"
			if strings.Contains(dst, ":") {
				src = "fd01::7"
			}
			if passes(g, 0, p, packettest.UDP(src, dst)) {
				got = append(got, dst)
			}
		}
		refused := status.Refusals{Reach: uint64(len(strings.Fields(all)) - len(got))}
		if strings.Join(got, " ") != want || p.Refused.Load() != refused {
			t.Errorf("reach %q has %v, want %s; refused %+v", reach, got, want, p.Refused.Load())
		}
	}
}

// A peer's prefix around the gateway's own address does not make that the peer's.
func TestOwnAddressIsNoPeers(t *testing.T) {
	g, p := onHost(t, "")
	if !passes(g, 0, p, packettest.UDP("10.99.0.1", "10.2.0.10")) || passes(g, 0, p, packettest.UDP("10.99.0.2", "10.2.0.10")) {
		t.Errorf("refused: %+v", p.Refused.Load())
	}
}

// A tunnel address belongs to the host even while it has no local route, as just after a start with IPv6.
func TestTunnelAddressesWithoutLocalRoutes(t *testing.T) {
	g, p := onHost(t, "")
	g.cfg.TUN = &config.TUN{Address: Prefixes{
		{Prefix: netip.MustParsePrefix("10.98.0.2/24")},
		{Prefix: netip.MustParsePrefix("fd00:99::2/64")},
	}}
	g.router.SetLocal(g.cfg, aHost, true)

	for _, tt := range []struct {
		src, dst string
		want     bool
	}{
		{"10.1.0.7", "10.98.0.2", false},
		{"10.1.0.7", "10.98.0.3", true},
		{"fd01::7", "fd00:99::2", false},
		{"fd01::7", "fd00:99::3", true},
	} {
		if got := passes(g, 0, p, packettest.UDP(tt.src, tt.dst)); got != tt.want {
			t.Errorf("with the default reach, a packet for %s passes: %v, want %v", tt.dst, got, tt.want)
		}
	}

	must(t, p.Configure(&Config{}, &Peer{Reach: []string{"10.2.0.0/24"}}))
	s := adopted.NewSteering(adopted.SteeringConfig{Start: g.cfg, Router: g.router, Hosts: g.termination.hosts})
	for subnet, server := range map[string]string{"10.98.0.2/32": "192.0.2.9:1883", "fd00:99::2/128": "[2001:db8::2]:1883"} {
		err := s.BlocksSubnet(new(steer.Survey), []*peers.Peer{p}, netip.MustParsePrefix(subnet), netip.MustParseAddrPort(server))
		if err != nil {
			t.Errorf("with only the LAN in reach, %s cannot use an adopted server: %v", subnet, err)
		}
	}
}

// [terminate] would connect to the host's own address inside its prefix.
func TestReachWithoutADevice(t *testing.T) {
	g, p := onHost(t, "")
	g.cfg.Terminate = &Terminate{Prefixes: Prefixes{{Prefix: netip.MustParsePrefix("10.2.0.0/24")}, {Prefix: netip.MustParsePrefix("192.0.2.2/32")}}}
	g.cfg.Address = Prefixes{{Prefix: netip.MustParsePrefix("10.99.0.2/24")}}
	g.router.SetLocal(g.cfg, aHost, false)
	for dst, want := range map[string]bool{"10.2.0.10": true, "10.2.0.1": false, "192.0.2.2": true, "10.99.0.2": true, "10.3.0.7": false} {
		if passes(g, 0, p, packettest.UDP("10.1.0.7", dst)) != want {
			t.Errorf("%s: reached is not %v", dst, want)
		}
	}
}

// Under gVisor and outside Linux, the gateway knows only the addresses of the host's interfaces.
func TestReachOnAPolledHost(t *testing.T) {
	poller, err := tun.NewPoller(func() ([]net.Addr, error) {
		return []net.Addr{&net.IPNet{IP: net.IPv4(10, 2, 0, 1), Mask: net.CIDRMask(24, 32)}}, nil
	})
	must(t, err)
	networks, err := poller.Networks()
	must(t, err)

	const all = "10.2.0.1 10.2.0.10 10.2.0.255"
	for reach, want := range map[string]string{
		"":              "10.2.0.10",
		"10.2.0.0/24":   "10.2.0.10",
		"10.2.0.1:1883": "10.2.0.1",
		"10.2.0.1:1884": "",
		"local gateway": all,
	} {
		g, p := onHost(t, reach)
		g.cfg.Terminate = &Terminate{Prefixes: Prefixes{{Prefix: netip.MustParsePrefix("10.2.0.0/24")}}}
		g.router.SetLocal(g.cfg, tun.HostNetworks(networks), false)

		isRefused := func(dst string) bool { return !passes(g, 0, p, packettest.UDP("10.1.0.7", dst)) }
		if got := slices.DeleteFunc(strings.Fields(all), isRefused); strings.Join(got, " ") != want {
			t.Errorf("reach %q has %v, want %s", reach, got, want)
		}
	}
}

// Programs on the gateway's host can be clients, and nothing can be begun with them.
func TestHostGetsAnswersOnly(t *testing.T) {
	g, p := onHost(t, "")
	of := func(proto byte) []byte {
		return packettest.Set(append(packettest.UDP("10.1.0.7", "10.99.0.2"), make([]byte, 12)...), 9, proto)
	}
	tcp := func(flags byte) []byte { return packettest.Set(of(ip.TCP), 20+header.TCPFlagsOffset, flags) }
	about := func(dst string) []byte {
		return netstack.AppendUnreachable(nil, packettest.UDP("10.99.0.2", dst), netstack.NoHost, netip.MustParseAddr("10.1.0.1"))
	}
	icmp6 := func(kind byte) []byte {
		return packettest.Set(packettest.Set(packettest.UDP("fd01::7", "fd02::1"), 6, ip.ICMPv6), 40, kind)
	}
	for _, tt := range []struct {
		name   string
		packet []byte
		ok     bool
	}{
		{"SYN", tcp(byte(parsers.FlagSYN)), false},
		{"SYN and FIN", tcp(byte(parsers.FlagSYN | parsers.FlagFIN)), false},
		{"SYN and ACK", tcp(byte(parsers.FlagSYN | parsers.FlagACK)), true},
		{"RST", tcp(byte(parsers.FlagRST)), true},
		{"a first fragment that ends before the flags", packettest.Set(tcp(0xFF), 6, 0x20)[:20+header.TCPFlagsOffset], false},
		{"a later fragment", packettest.Set(tcp(0), 7, 3), true},
		{"a ping", packettest.Set(of(ip.ICMP), 20, byte(header.ICMPv4Echo)), true},
		{"a ping's answer, IPv6", icmp6(byte(header.ICMPv6EchoReply)), true},
		{"a redirect", packettest.Set(of(ip.ICMP), 20, 5), false},
		{"a router advertisement", icmp6(134), false},
		{"an error about what went to the peer", about("10.1.0.7"), true},
		{"an error about what went to another", about("10.3.0.7"), false},
		{"IP in IP", packettest.Set(of(4), 20+header.TCPFlagsOffset, 0xFF), false},
		{"nothing behind the header", of(ip.ICMP)[:20], false},
	} {
		if passes(g, 0, p, tt.packet) != tt.ok {
			t.Errorf("%s: passes is not %v", tt.name, tt.ok)
		}
	}
}

func TestHostGetsAnswersToDatagrams(t *testing.T) {
	g, p := onHost(t, "")
	between := func(src, dst string, from, to int) []byte {
		b := packettest.UDP(src, dst)
		binary.BigEndian.PutUint32(b[20:], uint32(from)<<16|uint32(to))
		return b
	}
	const first = 30000
	ask := func(now time.Duration, port int) {
		g.path.outbound.selectLane(now, fromHost, between("10.99.0.2", "10.1.0.7", port, 53))
	}
	want := func(now time.Duration, port int, ok bool) {
		t.Helper()
		if passes(g, now, p, between("10.1.0.7", "10.99.0.2", 53, port)) != ok {
			t.Errorf("at %v an answer to port %d: passes is not %v", now, port, ok)
		}
	}
	want(0, first, false)
	ask(0, first)
	want(0, first, true)
	want(0, first-1, false)
	want(time.Hour, first, false)
}

// The peer may reach one port of a host, and that host connects to one of the peer's.
func TestRepliesPassReach(t *testing.T) {
	g, p := onHost(t, "10.2.0.10:1883")
	device := netip.MustParseAddrPort("10.1.0.7:1883")
	packet := func(proto byte, flags header.TCPFlags, src, dst netip.AddrPort) []byte {
		b := packettest.Set(packettest.TCP(src, dst), 20+header.TCPFlagsOffset, byte(flags))
		return packettest.Set(b, 9, proto)
	}
	for host, isOwnSide := range map[string]bool{"10.2.0.10:40000": true, "10.2.0.11:40000": true, "10.3.0.7:40000": false} {
		for _, proto := range []byte{ip.TCP, ip.UDP} {
			client := netip.MustParseAddrPort(host)
			request, reply := packet(proto, header.TCPFlagSyn, client, device), packet(proto, header.TCPFlagSyn|header.TCPFlagAck, device, client)
			report := netstack.AppendUnreachable(nil, request, netstack.NoHost, netip.MustParseAddr("10.1.0.1"))
			stray := packet(proto, header.TCPFlagAck, netip.AddrPortFrom(device.Addr(), 1884), client)
			isListed := client.Addr() == netip.MustParseAddr("10.2.0.10")
			if passes(g, 0, p, reply) || passes(g, 0, p, report) != isListed {
				t.Errorf("%s, protocol %d: a reply passes before its request", host, proto)
			}
			g.path.outbound.selectLane(0, fromHost, request)
			if passes(g, 0, p, reply) != isOwnSide || passes(g, 0, p, report) != isOwnSide {
				t.Errorf("%s, protocol %d: that the replies pass is not %v", host, proto, isOwnSide)
			}
			if passes(g, 0, p, stray) || passes(g, 0, g.path.peers.ByName("other"), reply) {
				t.Errorf("%s, protocol %d: another sender's packet passes", host, proto)
			}
		}
	}
}

// A server's answers must not keep a flow open after the server has left the peer's reach.
func TestAnswersOpenNoFlow(t *testing.T) {
	for _, reach := range []string{"local", "10.2.0.10:1883"} {
		g, p := onHost(t, reach)
		request := packettest.UDP("10.1.0.7", "10.2.0.10")
		answer := packettest.UDP("10.2.0.10", "10.1.0.7")
		binary.BigEndian.PutUint32(answer[20:], 1883<<16|40000)
		g.path.outbound.selectLane(0, fromHost, answer)
		must(t, p.Configure(&Config{}, &Peer{Reach: []string{}}))
		if passes(g, 0, p, request) {
			t.Errorf("reach %s still applies", reach)
		}
	}
}

// The site's reach is empty, so only replies can get to its client.
func TestClientOutsideReachGetsReplies(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		for _, table := range []string{"", "[split]"} {
			texts, address := userspaceTexts(t, echoServer(t), "quic")
			site := strings.Replace(texts[0], "[[peer]]", "[[peer]]\nreach = []", 1)
			broker, clients := start(t, texts[1]+table), start(t, site+table)
			waitUp(t, clients, broker)
			echoAndClose(t, address, []byte("hello"))
			if p := clients.g.Status().Peers[0]; p.Refused > 0 || table != "" && p.Split.Opened == 0 {
				t.Errorf("%q: refused %+v, split mode %+v", table, p.Refusals, p.Split)
			}
		}
	})
}

// A server may still send when the hub has forgotten its split connection. That packet crosses in packet mode.
func TestLatePacketsOfSplitConnectionPassReach(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, address := userspaceTexts(t, echoServer(t), "quic")
		site := strings.Replace(texts[0], "[[peer]]", "[[peer]]\nreach = []", 1)
		broker, clients := start(t, texts[1]+"[split]"), start(t, site+"[split]")
		waitUp(t, clients, broker)
		g, p := clients.g, clients.g.path.peers.All()[0]
		c := dial(t, address)
		server := netip.MustParseAddrPort("10.2.0.10:1883")
		var client netip.AddrPort
		eventually(t, "the client has a stream", func() bool {
			for port := range 1 << 16 {
				client = netip.AddrPortFrom(netip.MustParseAddr("10.99.0.1"), uint16(port))
				if p.Split.HasStream(client, server) {
					return true
				}
			}
			return false
		})
		must(t, c.Close())
		eventually(t, "the connection ends", func() bool { return p.Split.Status().Connections == 0 })
		late := packettest.Set(packettest.TCP(server, client), 20+header.TCPFlagsOffset, byte(header.TCPFlagRst))
		if !passes(g, g.clock.Now(), p, late) {
			t.Error("the server's reset is refused")
		}
		if passes(g, g.clock.Now()+time.Hour, p, late) {
			t.Error("the server's reset still passes an hour later")
		}
	})
}

// The stream of another peer's client opens no way into that peer's subnets.
func TestSplitConnectionsOpenOnlyThisSide(t *testing.T) {
	g, p := onHost(t, "10.2.0.10:1883")
	device := netip.MustParseAddrPort("10.1.0.7:1883")
	for host, isOwnSide := range map[string]bool{"10.2.0.11:40000": true, "10.3.0.7:40000": false} {
		client := netip.MustParseAddrPort(host)
		late := packettest.Set(packettest.TCP(device, client), 20+header.TCPFlagsOffset, byte(header.TCPFlagAck))
		g.path.inbound.noteStream(p, client, device, true)
		if passes(g, time.Hour, p, late) != isOwnSide {
			t.Errorf("%s: that a packet passes is not %v", host, isOwnSide)
		}
	}
}

func TestWrongBounds(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		texts, _ := userspaceTexts(t, echoServer(t), "quic")
		for line, want := range map[string]string{
			`reach = ["lan"]`:              `reach: "lan" is invalid`,
			`reach = ["10.2.0.1/24"]`:      "did you mean 10.2.0.0/24",
			`reach = ["10.2.0.1:0"]`:       "is invalid",
			`rate = { packets = -1 }`:      "1 or more",
			`rate = { processor = 0.009 }`: "0.01 or more",
			`rate = { processor = nan }`:   "0.01 or more",
			`[rate]` + "\nburst = \"0\"":   "would block all traffic",
		} {
			if _, err := config.Parse([]byte(strings.Replace(texts[1], "[terminate]", line+"\n[terminate]", 1))); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: %v, want %s", line, err, want)
			}
		}
		cfg, err := config.Parse([]byte(strings.Replace(texts[1], "[terminate]", "reach = []\nrate = { processor = 1 }\n[terminate]", 1)))
		if err != nil {
			t.Fatal(err)
		}
		if r, _ := config.ParseReach(cfg.Peers[0].Reach); r.Local {
			t.Error("an empty reach is taken for the default")
		}
	})
}
