package compat

import (
	"encoding/binary"
	"encoding/json"
	"net"
	"slices"
	"testing"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
)

// A guest holds what a gateway knows of the machine at a port.
type guest struct {
	MAC       string
	Addresses []string
}

// checkLeases requires each build to know the addresses that a guest has used at the other build, before that guest
// connects again.
func checkLeases(t *testing.T, old, next *build) []string {
	const lease, claim = "10.7.0.77", "fd07::77"
	var breaks report
	for _, h := range handovers(old, next) {
		f := newFleet(t, old, next)
		f.edit(t, "hub", `"10.7.0.1/24"`, `["10.7.0.1/24", "fd07::1/64"]`)
		hub := f.start(t, h.writer, "hub")
		nic, err := net.Dial("unix", f.path("nic"))
		must(t, err)
		defer nic.Close()
		sendFromGuest(t, nic, layers.EthernetTypeIPv4, &layers.IPv4{
			Version: 4, TTL: 64, Protocol: layers.IPProtocolNoNextHeader, SrcIP: net.ParseIP(lease), DstIP: net.ParseIP("10.7.0.1"),
		})
		sendFromGuest(t, nic, layers.EthernetTypeIPv6, &layers.IPv6{
			Version: 6, HopLimit: 64, NextHeader: layers.IPProtocolNoNextHeader, SrcIP: net.ParseIP(claim), DstIP: net.ParseIP("fd07::1"),
		})
		var before guest
		hub.await(t, func(status) bool {
			before = f.guest(t, h.writer)
			return slices.Contains(before.Addresses, lease) && slices.Contains(before.Addresses, claim)
		})
		hub.stop()
		f.requireFormat(t, "state.guests", 1)

		hub = f.start(t, h.reader, "hub")
		breaks.add(h.name, difference(before, f.guest(t, h.reader)))
		hub.stop()
	}
	return breaks
}

// sendFromGuest writes an IP packet to a port of the kind stream.
func sendFromGuest(t *testing.T, nic net.Conn, kind layers.EthernetType, header gopacket.SerializableLayer) {
	guestMAC, routerMAC := net.HardwareAddr{0x52, 0x54, 0, 0, 0, 0x77}, net.HardwareAddr("\x02sheaf")
	ethernet := &layers.Ethernet{SrcMAC: guestMAC, DstMAC: routerMAC, EthernetType: kind}
	frame := gopacket.NewSerializeBuffer()
	options := gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}
	must(t, gopacket.SerializeLayers(frame, options, ethernet, header, gopacket.Payload("no header")))
	length := binary.BigEndian.AppendUint32(nil, uint32(len(frame.Bytes())))
	_, err := nic.Write(append(length, frame.Bytes()...))
	must(t, err)
}

// guest describes the machine at the hub's only port.
func (f *fleet) guest(t *testing.T, b *build) guest {
	var ports []guest
	must(t, json.Unmarshal([]byte(f.command(t, b, "port", "list", "--json")), &ports))
	return ports[0]
}
