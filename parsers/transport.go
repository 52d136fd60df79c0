//go:build !slim

package parsers

import (
	"fmt"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"

	"sheaf/parsers/ip"
)

var errDisagree = fmt.Errorf("gopacket decoded different headers: %w", ErrHeader)

// A Decoder takes IP packets apart. The zero value is ready. It belongs to one
// goroutine and must not be copied once in use.
//
// Package ip reads the IP headers, gopacket TCP and UDP. The Decoder trusts neither
// the packet nor gopacket, which truncates, pads and accepts what is odd: lengths
// and options are checked on the bytes first, the fields then come from gopacket's
// layers, and the two have to agree.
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

// transport reads a TCP or UDP header that was checked.
func (d *Decoder) transport(seg *Segment) error {
	if d.onlyTCP == nil {
		d.init()
	}
	if seg.Key.Proto == ip.TCP {
		return d.decode(d.onlyTCP, seg)
	}
	return d.decode(d.onlyUDP, seg)
}

// decode has gopacket read a transport header that was checked.
func (d *Decoder) decode(p *gopacket.DecodingLayerParser, seg *Segment) error {
	if err := p.DecodeLayers(seg.Packet[seg.HeaderLen:], &d.decoded); err != nil {
		return fmt.Errorf("%w: %w", errDisagree, err)
	}
	if p.Truncated || len(d.decoded) != 1 || !d.fill(seg) {
		return errDisagree
	}
	return nil
}

// fill copies what gopacket found, and says whether it agrees with the checks.
func (d *Decoder) fill(seg *Segment) bool {
	src, dst, payload := uint16(d.udp.SrcPort), uint16(d.udp.DstPort), len(d.udp.Payload)
	if seg.Key.Proto == ip.TCP {
		src, dst, payload = uint16(d.tcp.SrcPort), uint16(d.tcp.DstPort), len(d.tcp.Payload)
		seg.Seq = d.tcp.Seq
		seg.Ack = d.tcp.Ack
		seg.Flags = d.tcp.Contents[13] // the flags in one byte, which gopacket takes apart
	}
	return src == seg.Key.SrcPort && dst == seg.Key.DstPort && payload == len(seg.Payload())
}
