//go:build !slim

package parsers

import (
	"fmt"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"

	"sheaf/parsers/ip"
)

var errDisagree = fmt.Errorf("gopacket decoded different headers: %w", ErrHeader)

// A Decoder parses IP packets. The zero value is ready. It belongs to one goroutine and must not be copied once in
// use.
//
// Package ip parses the IP headers, and gopacket parses TCP and UDP. Because gopacket truncates, pads and accepts
// some malformed packets, the Decoder first checks lengths and options itself, and then requires gopacket's result
// to agree.
type Decoder struct {
	tcp              layers.TCP
	udp              layers.UDP
	onlyTCP, onlyUDP *gopacket.DecodingLayerParser
	decoded          []gopacket.LayerType
}

func (d *Decoder) init() {
	newParser := func(first gopacket.LayerType, layer gopacket.DecodingLayer) *gopacket.DecodingLayerParser {
		p := gopacket.NewDecodingLayerParser(first)
		p.IgnoreUnsupported = true
		p.SetDecodingLayerContainer(gopacket.DecodingLayerArray(nil).Put(layer))
		return p
	}
	d.onlyTCP = newParser(layers.LayerTypeTCP, &d.tcp)
	d.onlyUDP = newParser(layers.LayerTypeUDP, &d.udp)
	d.decoded = make([]gopacket.LayerType, 0, 1)
}

// transport parses a TCP or UDP header whose lengths have been validated.
func (d *Decoder) transport(seg *Segment) error {
	if d.onlyTCP == nil {
		d.init()
	}
	if seg.Key.Proto == ip.TCP {
		return d.decode(d.onlyTCP, seg)
	}
	return d.decode(d.onlyUDP, seg)
}

// decode parses the transport header with gopacket.
func (d *Decoder) decode(p *gopacket.DecodingLayerParser, seg *Segment) error {
	if err := p.DecodeLayers(seg.Packet[seg.HeaderLen:], &d.decoded); err != nil {
		return fmt.Errorf("%w: %w", errDisagree, err)
	}
	if p.Truncated || len(d.decoded) != 1 || !d.fill(seg) {
		return errDisagree
	}
	return nil
}

// fill copies gopacket's TCP fields into seg. It reports whether gopacket found the same ports and payload length
// as the Decoder's own checks.
func (d *Decoder) fill(seg *Segment) bool {
	src, dst, payload := uint16(d.udp.SrcPort), uint16(d.udp.DstPort), len(d.udp.Payload)
	if seg.Key.Proto == ip.TCP {
		src, dst, payload = uint16(d.tcp.SrcPort), uint16(d.tcp.DstPort), len(d.tcp.Payload)
		seg.Seq = d.tcp.Seq
		seg.Ack = d.tcp.Ack
		seg.Flags = d.tcp.Contents[13] // gopacket offers the flags only as separate booleans.
	}
	return src == seg.Key.SrcPort && dst == seg.Key.DstPort && payload == len(seg.Payload())
}
