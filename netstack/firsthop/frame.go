//go:build !slim

package firsthop

import (
	"encoding/binary"
	"net/netip"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"

	"sheaf/netstack/link"
)

const headLen = link.HeaderLen

// An etherType identifies the protocol of an Ethernet frame's payload.
type etherType uint16

const (
	etherIPv4 = etherType(layers.EthernetTypeIPv4)
	etherARP  = etherType(layers.EthernetTypeARP)
	etherIPv6 = etherType(layers.EthernetTypeIPv6)
	etherVLAN = etherType(layers.EthernetTypeDot1Q)
	etherQinQ = etherType(layers.EthernetTypeQinQ)
)

var (
	// routerMAC is a locally administered address that spells "sheaf". All gateways can use it on all ports
	// because it never appears on a real network. A guest's neighbour cache therefore stays valid when the gateway
	// restarts or the guest moves to another one.
	routerMAC = [6]byte{0x02, 's', 'h', 'e', 'a', 'f'}

	// routerLocal is the router's link-local address on every port.
	routerLocal = netip.MustParseAddr("fe80::1")

	allNodes  = netip.MustParseAddr("ff02::1")
	broadcast = [6]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
)

// etherHeader returns the Ethernet header of a frame from the router.
func etherHeader(to [6]byte, kind etherType) (head [headLen]byte) {
	copy(head[:], to[:])
	copy(head[6:], routerMAC[:])
	binary.BigEndian.PutUint16(head[12:], uint16(kind))
	return head
}

// groupMAC returns the MAC address of an IPv6 multicast address, RFC 2464 section 7.
func groupMAC(a netip.Addr) [6]byte {
	b := a.As16()
	return [6]byte{0x33, 0x33, b[12], b[13], b[14], b[15]}
}

// serialize encodes layers, outermost first, and fills in their lengths and checksums.
func serialize(all ...gopacket.SerializableLayer) []byte {
	b := gopacket.NewSerializeBuffer()
	if err := gopacket.SerializeLayers(b,
		gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}, all...); err != nil {
		panic(err) // Only an invalid address or an oversized packet fails, and this package builds neither.
	}
	return b.Bytes()
}

// datagram builds an IP packet that holds a UDP datagram.
func datagram(src, dst netip.AddrPort, payload []byte) []byte {
	udp := &layers.UDP{SrcPort: layers.UDPPort(src.Port()), DstPort: layers.UDPPort(dst.Port())}
	outer := ipHeader(src.Addr(), dst.Addr(), layers.IPProtocolUDP, routerTTL)
	_ = udp.SetNetworkLayerForChecksum(outer.(gopacket.NetworkLayer)) // It cannot fail for IPv4 or IPv6.
	b := serialize(outer, udp, gopacket.Payload(payload))
	if sum := b[len(b)-len(payload)-2:][:2]; sum[0]|sum[1] == 0 {
		// A zero checksum means "no checksum" (RFC 768), which IPv6 forbids. gopacket does not handle this case.
		sum[0] = 0xff
		sum[1] = 0xff
	}
	return b
}

// routerTTL is the TTL of the router's own packets, except for neighbour discovery (RFC 1700).
const routerTTL = 64

func ipHeader(src, dst netip.Addr, protocol layers.IPProtocol, ttl uint8) gopacket.SerializableLayer {
	if src.Is4() {
		return &layers.IPv4{
			Version:  4,
			IHL:      5,
			Flags:    layers.IPv4DontFragment,
			TTL:      ttl,
			Protocol: protocol,
			SrcIP:    src.AsSlice(),
			DstIP:    dst.AsSlice(),
		}
	}
	return &layers.IPv6{Version: 6, NextHeader: protocol, HopLimit: ttl, SrcIP: src.AsSlice(), DstIP: dst.AsSlice()}
}
