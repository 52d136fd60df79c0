package forecast

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/parsers/builtin"
	"sheaf/parsers/ip"
	"sheaf/tools/replay"
)

var testClient = netip.MustParseAddr("192.168.1.10")

// segmentTo returns an IPv4 packet in which testClient sends data to a server.
func segmentTo(server netip.AddrPort, data string) []byte {
	packet := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, 6, 0, 0}, testClient.AsSlice(), server.Addr().AsSlice(), make([]byte, 20), []byte(data))
	binary.BigEndian.PutUint16(packet[22:], server.Port())
	packet[32] = 5 << 4
	return packet
}

const (
	tlsRecord   = "\x17\x03\x03\x00\x20" + "0123456789abcdef0123456789abcdef"
	mqttConnect = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"
)

func emptyNetwork() *network {
	return newNetwork(&replay.Config{Lane: aggregate.Config{Registry: builtin.Registry()}})
}

func (n *network) send(server netip.AddrPort, data string) {
	n.add(0, parsePacket(testClient, segmentTo(server, data)))
}

func TestBusiestBroker(t *testing.T) {
	n := emptyNetwork()
	n.send(netip.MustParseAddrPort("192.0.2.1:80"), "a long request to a web server")
	n.add(0, parsePacket(netip.MustParseAddr("192.0.2.1"), segmentTo(netip.MustParseAddrPort("192.0.2.1:1883"), "a reply to a client's port 1883")))
	n.locateLink()
	if b := n.adoption.brokers; b != nil {
		t.Fatalf("%+v counts as a broker", b)
	}
	for server, data := range map[string]string{"192.0.2.2:1883": "1", "192.0.2.3:1883": "123", "192.0.2.4:1883": "123", "192.0.2.5:443": tlsRecord} {
		n.send(netip.MustParseAddrPort(server), data)
	}
	n.locateLink()
	if got := n.adoption.brokers[0].Server(); got != "192.0.2.3:1883" {
		t.Errorf("the busiest broker is %s", got)
	}
}

func TestWhatCrossesTheLink(t *testing.T) {
	type talk struct {
		server  string
		ttl     uint8 // ttl is that of the server's answer, or 0 without one.
		data    string
		crosses bool
	}
	cloud, plc, web := talk{"192.0.2.2:1883", 52, "x", true}, talk{"192.168.1.2:502", 30, "x", false}, talk{"192.0.2.9:443", 52, tlsRecord, true}
	for name, talks := range map[string][]talk{
		"PLC":                        {plc, cloud, web},
		"large LAN":                  {{"192.168.7.2:502", 128, "x", false}, cloud},
		"other VLAN":                 {{"10.0.0.2:502", 254, "x", false}, cloud},
		"VPN":                        {{"10.0.0.2:502", 62, "x", true}, {"10.0.0.3:514", 0, "x", true}, cloud},
		"groups":                     {{"224.0.0.251:5353", 0, "x", false}, {"192.168.255.255:137", 0, "x", false}, {"255.255.255.255:67", 0, "x", false}, cloud},
		"two brokers":                {{"192.168.1.1:1883", 64, mqttConnect, false}, cloud},
		"broker one hop on":          {{"192.168.1.1:6379", 64, "x", false}, {"10.2.0.10:1883", 63, "x", true}},
		"desk":                       {plc, web, {"192.168.1.1:1883", 64, "x", true}},
		"desk, odd port":             {plc, web, {"192.168.1.1:7000", 64, mqttConnect, true}},
		"desk, no broker":            {{"192.168.1.1:7000", 64, "x", true}, {"224.0.0.251:5353", 0, "x", false}},
		"loopback, stray to itself":  {{"127.0.0.1:4840", 64, "x", true}, {"192.168.1.10:59742", 64, "x", true}},
		"loopback, stray in the LAN": {{"127.0.0.1:4840", 64, strings.Repeat("x", 500), true}, {"192.168.1.1:7000", 64, "x", true}},
		"loopback beside a LAN":      {{"127.0.0.1:4840", 64, strings.Repeat("x", 300), false}, {"192.168.1.1:7000", 64, "x", true}},
		"loopback beside an uplink":  {{"127.0.0.1:4840", 64, strings.Repeat("x", 500), false}, {"10.2.0.10:7000", 63, "x", true}},
		"no broker":                  {plc, web},
	} {
		n := emptyNetwork()
		for _, c := range talks {
			server := netip.MustParseAddrPort(c.server)
			n.send(server, c.data)
			if c.ttl > 0 {
				n.hops.add(server.Addr(), c.ttl)
			}
		}
		n.locateLink()
		for _, c := range talks {
			if got := n.crosses(testClient, service{netip.MustParseAddrPort(c.server), ip.TCP}); got != c.crosses {
				t.Errorf("%s: got %v for %s", name, got, c.server)
			}
		}
	}
}

func TestDistancesOfIPv6(t *testing.T) {
	for other, want := range map[string]distance{"2001:db8::2": sameSubnet, "2001:db8:0:1::2": remote, "ff02::1": unrouted, "fe80::1": unrouted} {
		if got := (hopTable{}).between(netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr(other)); got != want {
			t.Errorf("%s: got %d, want %d", other, got, want)
		}
	}
}

func TestNetworkIsBounded(t *testing.T) {
	n, address := emptyNetwork(), netip.MustParseAddr("10.2.0.0")
	for i, port := range []uint16{443, 8883} {
		for range maxHosts/2 + 1 {
			address = address.Next()
			n.send(netip.AddrPortFrom(address, port), tlsRecord)
			n.hops.add(address, 64)
		}
		if got, want := len(n.servers.all), (i+1)*maxServers/2; got != want {
			t.Errorf("it counts %d servers, want %d", got, want)
		}
	}
	atBound := len(n.servers.connections)
	further := parsePacket(testClient, segmentTo(netip.MustParseAddrPort("10.2.0.1:443"), tlsRecord))
	further.clientPort++
	n.add(0, further)
	if atBound != maxConnections || len(n.servers.connections) != 1 || len(n.hops) != maxHosts {
		t.Errorf("it counts %d hosts, and %d connections after %d", len(n.hops), len(n.servers.connections), atBound)
	}
}

// The broker's first packet comes just in time to show that the earlier ones are local.
func TestLookaheadIsBounded(t *testing.T) {
	c, err := NewCapture(Config{Replay: replay.Config{Lane: aggregate.Config{Registry: builtin.Registry()}}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	const size, headers = 1 << 15, 40
	local := segmentTo(netip.MustParseAddrPort("192.168.1.2:502"), string(make([]byte, size-packetOverhead-headers)))
	for range 2 {
		for range lookahead / size {
			c.Add(0, testClient, local)
		}
		if c.waitingBytes != lookahead {
			t.Errorf("%d bytes wait", c.waitingBytes)
		}
		c.Add(0, testClient, segmentTo(netip.MustParseAddrPort("192.0.2.2:1883"), "x"))
	}
	if fleet, err := c.Finish(time.Minute); err != nil || fleet.Sites[0].Records != 2 {
		t.Errorf("got %+v, %v", fleet, err)
	}
}

func FuzzNetwork(f *testing.F) {
	f.Add(segmentTo(netip.MustParseAddrPort("192.0.2.2:1883"), "data"))
	f.Add(segmentTo(netip.MustParseAddrPort("192.0.2.2:443"), tlsRecord))
	f.Fuzz(func(t *testing.T, b []byte) {
		n, p := emptyNetwork(), parsePacket(testClient, b)
		n.add(0, p)
		n.locateLink()
		if !n.crosses(p.client, p.server) {
			t.Error("the only packet is left out")
		}
	})
}
