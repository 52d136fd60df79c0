package forecast

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"
)

var testClient = netip.MustParseAddr("192.168.1.10")

// segmentTo returns an IPv4 packet in which testClient sends data to a server.
func segmentTo(server netip.AddrPort, data string) []byte {
	packet := slices.Concat([]byte{0x45, 0, 0, 0, 0, 0, 0, 0, 64, 6, 0, 0}, testClient.AsSlice(), server.Addr().AsSlice(), make([]byte, 20), []byte(data))
	binary.BigEndian.PutUint16(packet[22:], server.Port())
	packet[32] = 5 << 4
	return packet
}

func isMQTTPort(port uint16) bool { return port == 1883 }

func TestBusiestBroker(t *testing.T) {
	f := newBrokerFinder(isMQTTPort)
	f.Add(testClient, segmentTo(netip.MustParseAddrPort("192.0.2.1:80"), "a long request to a web server"))
	f.Add(netip.MustParseAddr("192.0.2.1"), segmentTo(netip.MustParseAddrPort("192.0.2.1:1883"), "a reply to a client's port 1883"))
	if b := f.Busiest(); b != nil {
		t.Fatalf("%+v counts as a broker", b)
	}
	for server, data := range map[string]string{"192.0.2.2:1883": "1", "192.0.2.3:1883": "123", "192.0.2.4:1883": "123"} {
		f.Add(testClient, segmentTo(netip.MustParseAddrPort(server), data))
	}
	if got := f.Busiest().Server(); got != "192.0.2.3:1883" {
		t.Errorf("the busiest broker is %s", got)
	}
}

func TestBrokersAreBounded(t *testing.T) {
	f := newBrokerFinder(isMQTTPort)
	address := netip.MustParseAddr("10.2.0.0")
	for range maxBrokers + 1 {
		address = address.Next()
		f.Add(testClient, segmentTo(netip.AddrPortFrom(address, 1883), "data"))
	}
	if len(f.brokers) != maxBrokers {
		t.Errorf("it counts %d brokers", len(f.brokers))
	}
}

func FuzzBrokerFinder(f *testing.F) {
	f.Add(segmentTo(netip.MustParseAddrPort("192.0.2.2:1883"), "data"))
	f.Fuzz(func(t *testing.T, packet []byte) { newBrokerFinder(isMQTTPort).Add(testClient, packet) })
}
