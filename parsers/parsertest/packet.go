package parsertest

import (
	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
)

// TCPPacket builds an IPv4 packet to a TCP port.
func TCPPacket(port uint16, payload string) []byte {
	tcp := &layers.TCP{SrcPort: 40000, DstPort: layers.TCPPort(port), Seq: 1, Ack: 1, ACK: true, PSH: true, Window: 64}
	return packet(layers.IPProtocolTCP, tcp, payload)
}

// UDPPacket builds an IPv4 packet to a UDP port.
func UDPPacket(port uint16, payload string) []byte {
	return packet(layers.IPProtocolUDP, &layers.UDP{SrcPort: 40000, DstPort: layers.UDPPort(port)}, payload)
}

func packet(proto layers.IPProtocol, transport interface {
	gopacket.SerializableLayer
	SetNetworkLayerForChecksum(gopacket.NetworkLayer) error
}, payload string) []byte {
	ip := &layers.IPv4{Version: 4, TTL: 64, Protocol: proto, SrcIP: []byte{10, 0, 0, 2}, DstIP: []byte{10, 0, 0, 1}}
	if err := transport.SetNetworkLayerForChecksum(ip); err != nil {
		panic(err)
	}
	buf := gopacket.NewSerializeBuffer()
	opts := gopacket.SerializeOptions{FixLengths: true, ComputeChecksums: true}
	if err := gopacket.SerializeLayers(buf, opts, ip, transport, gopacket.Payload(payload)); err != nil {
		panic(err)
	}
	return buf.Bytes()
}
