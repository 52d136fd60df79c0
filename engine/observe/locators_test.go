package observe

import (
	"encoding/binary"
	"net/netip"
	"testing"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/packettest"
	"sheaf/engine/status"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// datagram returns a datagram from the device to a port of the broker's host.
func datagram(port uint16, payload string) *ip.Header {
	p := packettest.UDP(device.Addr().String(), broker.Addr().String())
	p = append(p[:header.IPv4MinimumSize+header.UDPMinimumSize], payload...)
	header.IPv4(p).SetTotalLength(uint16(len(p)))
	binary.BigEndian.PutUint16(p[header.IPv4MinimumSize+2:], port)
	return packettest.Header(p)
}

func TestOnlyAnUntranslatedLocatorMisleads(t *testing.T) {
	own := netip.MustParseAddr("192.168.1.10")
	locator := func(a netip.Addr) string { return string(append(make([]byte, 12), a.AsSlice()...)) }
	wrong, right := "RTPS"+locator(own), "RTPS"+locator(device.Addr())
	for name, c := range map[string]struct {
		payloads []string
		after    time.Duration
		want     bool
	}{
		"its own address":     {[]string{wrong, "RTPS sample"}, status.Recent - 1, true},
		"long ago":            {[]string{wrong}, status.Recent, false},
		"corrected":           {[]string{wrong, right}, 0, false},
		"both addresses":      {[]string{wrong + locator(device.Addr())}, 0, false},
		"another protocol":    {[]string{locator(own)}, 0, false},
		"a truncated message": {[]string{"", "RTP", wrong[:len(wrong)-1]}, 0, false},
	} {
		var l Locators
		for _, payload := range c.payloads {
			l.Observe(0, datagram(7410, payload), own)
		}
		if got := l.Misleading(c.after); (got == MappedHost{own, device.Addr()}) != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestDatagramForATCPBrokersPortIsForeign(t *testing.T) {
	const leafPort, coapPort = 7422, 5683
	for packet, want := range map[*ip.Header]ForeignDatagram{
		datagram(leafPort, "RTPS"):                 RTPS,
		datagram(leafPort, "x"):                    UnknownDatagram,
		datagram(coapPort, "x"):                    NoForeignDatagram,
		segment(device, broker, header.TCPFlagSyn): NoForeignDatagram,
	} {
		table := Attempts{IsBroker: func(uint16) bool { return true }}
		table.SetUDPPorts([]uint16{coapPort})
		table.Dropped(0, tunnel.Sent, packet, OutOfReach)
		got, probes := table.Recent(0)[0], table.Probes(0)
		if got.Datagram != want || (len(probes) > 0) != (want == NoForeignDatagram) {
			t.Errorf("got %+v with the probes %v, want kind %d", got, probes, want)
		}
	}
}
