//go:build !slim

package parsers

import (
	"cmp"
	"encoding/binary"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"

	"sheaf/parsers/ip"
)

// A Decoder parses IP packets. The zero value is ready. It belongs to one goroutine and must not be copied once in
// use.
//
// One gopacket.DecodingLayerParser decodes the IP, TCP and UDP headers. gopacket tolerates length fields that
// disagree with the packet, which the codec could not rebuild, so the Decoder checks those itself.
type Decoder struct {
	parser  *gopacket.DecodingLayerParser
	ip      ipLayer
	tcp     layers.TCP
	udp     layers.UDP
	decoded []gopacket.LayerType
}

func (d *Decoder) init() {
	d.parser = gopacket.NewDecodingLayerParser(layerTypeIP)
	d.parser.IgnoreUnsupported = true
	d.parser.SetDecodingLayerContainer(gopacket.DecodingLayerArray(nil).Put(&d.ip).Put(&d.tcp).Put(&d.udp))
	d.decoded = make([]gopacket.LayerType, 0, 2)
}

// Decode fills seg from an IP packet, which seg borrows. It returns an error if the packet is malformed, and seg
// is then invalid. It allocates only the error value with which gopacket rejects a header.
func (d *Decoder) Decode(packet []byte, seg *Segment) error {
	if d.parser == nil {
		d.init()
	}

	err := d.parser.DecodeLayers(packet, &d.decoded)
	if len(d.decoded) == 0 {
		return ipError(packet)
	}

	h := &d.ip.header
	*seg = Segment{Packet: packet, HeaderLen: h.Len, Fragment: h.Fragment != ip.Whole}
	seg.Key.setNetwork(h)

	switch transport := d.ip.NextLayerType(); {
	case transport == gopacket.LayerTypeZero: // Fragments and other protocols have only an IP header and payload.
	case err != nil || len(d.decoded) == 1: // The parser stops without an error if nothing follows the IP header.
		return transportError(seg)
	case transport == layers.LayerTypeTCP:
		seg.Key.SrcPort, seg.Key.DstPort = uint16(d.tcp.SrcPort), uint16(d.tcp.DstPort)
		seg.TransportLen = len(d.tcp.Contents)
		seg.Seq, seg.Ack = d.tcp.Seq, d.tcp.Ack
		seg.Flags = d.tcp.Contents[13] // gopacket offers the flags only as separate booleans.
	case int(d.udp.Length) != len(h.Payload()):
		return errUDPLength
	default:
		seg.Key.SrcPort, seg.Key.DstPort = uint16(d.udp.SrcPort), uint16(d.udp.DstPort)
		seg.TransportLen = len(d.udp.Contents)
	}
	return nil
}

// ipError returns the error for a packet whose IP header was rejected. gopacket's own errors are only text.
func ipError(packet []byte) error {
	var h ip.Header
	err := h.ParseShallow(packet)
	if h.Total() != len(packet) {
		return cmp.Or(err, errIPLength)
	}
	return cmp.Or(err, errIPv4Options)
}

// layerTypeIP stands for an IP header of either version. No registered type is negative.
const layerTypeIP gopacket.LayerType = -1

// An ipLayer is the parser's first layer. It chooses gopacket's IPv4 or IPv6 layer by the packet's version, and
// ends the parsing at anything but unfragmented TCP or UDP, so that the packets inside a tunnel stay payload.
type ipLayer struct {
	v4     layers.IPv4
	v6     layers.IPv6
	header ip.Header // header has the result for both versions.
}

// DecodeFromBytes implements gopacket.DecodingLayer. The layer borrows packet.
func (l *ipLayer) DecodeFromBytes(packet []byte, df gopacket.DecodeFeedback) error {
	var err error
	switch {
	case len(packet) > 0 && packet[0]>>4 == 4:
		err = l.decode4(packet, df)
	case isPlainIPv6(packet):
		err = l.v6.DecodeFromBytes(packet, df)
		l.header = ip.Header{Packet: packet, Version: 6, Len: len(l.v6.Contents), Proto: uint8(l.v6.NextHeader)}
	default:
		err = l.header.ParseShallow(packet)
	}

	if err == nil && l.header.Total() != len(packet) {
		return errIPLength
	}
	return err
}

func (l *ipLayer) decode4(packet []byte, df gopacket.DecodeFeedback) error {
	err := l.v4.DecodeFromBytes(packet, df)
	l.header = ip.Header{Packet: packet, Version: 4, Len: len(l.v4.Contents), Proto: uint8(l.v4.Protocol)}
	if l.v4.FragOffset != 0 {
		l.header.Fragment = ip.Later
	} else if l.v4.Flags&layers.IPv4MoreFragments != 0 {
		l.header.Fragment = ip.First
	}
	return err
}

// isPlainIPv6 reports whether TCP or UDP directly follows an IPv6 header. Package ip parses other IPv6 packets,
// because gopacket rejects valid ones, such as those without payload or with hop-by-hop options that end in Pad1.
func isPlainIPv6(packet []byte) bool {
	if len(packet) < ip.MinIPv6 || packet[0]>>4 != 6 {
		return false
	}
	hasPayload := binary.BigEndian.Uint16(packet[4:]) != 0
	next := packet[6]
	return hasPayload && (next == ip.TCP || next == ip.UDP)
}

// CanDecode implements gopacket.DecodingLayer.
func (*ipLayer) CanDecode() gopacket.LayerClass { return layerTypeIP }

// LayerPayload implements gopacket.DecodingLayer.
func (l *ipLayer) LayerPayload() []byte { return l.header.Payload() }

// NextLayerType implements gopacket.DecodingLayer.
func (l *ipLayer) NextLayerType() gopacket.LayerType {
	switch h := &l.header; {
	case h.Fragment != ip.Whole:
	case h.Proto == ip.TCP:
		return layers.LayerTypeTCP
	case h.Proto == ip.UDP:
		return layers.LayerTypeUDP
	}
	return gopacket.LayerTypeZero
}
