//go:build !slim

package dissect

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strings"

	"github.com/google/gopacket"
	"github.com/google/gopacket/layers"
)

// Headers dissects a packet's IP header, and the TCP, UDP or ICMP header after it. It returns the remaining bytes
// as the payload. It does not look into fragments and tunnels. If a header cannot be decoded, its layer takes the
// rest of the packet. The results borrow the packet.
func Headers(packet []byte) (found []Layer, payload []byte) {
	kind, header := ipHeader(packet)
	for header != nil && len(packet) > 0 && len(found) < maxLayers {
		if err := header.DecodeFromBytes(packet, gopacket.NilDecodeFeedback); err != nil {
			return append(found, Layer{Name: kind.String(), Summary: "not decoded: " + err.Error(), Data: packet}), nil
		}
		l := Layer{Name: kind.String()}
		n, more := describeHeader(&l, header)
		l.Data = packet[:n]
		packet = packet[n:]
		found = append(found, l)
		if !more {
			break
		}
		kind = header.NextLayerType()
		header = innerHeader(kind)
	}
	return found, packet
}

// ipHeader returns the layer that decodes the start of a packet, or nil if that is not IP.
func ipHeader(packet []byte) (gopacket.LayerType, gopacket.DecodingLayer) {
	switch {
	case len(packet) == 0:
	case packet[0]>>4 == 4:
		return layers.LayerTypeIPv4, new(layers.IPv4)
	case packet[0]>>4 == 6:
		return layers.LayerTypeIPv6, new(layers.IPv6)
	}
	return gopacket.LayerTypeZero, nil
}

// innerHeader returns the layer that decodes a header after the IP header, or nil if that counts as payload.
func innerHeader(kind gopacket.LayerType) gopacket.DecodingLayer {
	switch kind {
	case layers.LayerTypeIPv6Routing, layers.LayerTypeIPv6Destination:
		return new(layers.IPv6ExtensionSkipper)
	case layers.LayerTypeTCP:
		return new(layers.TCP)
	case layers.LayerTypeUDP:
		return new(layers.UDP)
	case layers.LayerTypeICMPv4:
		return new(layers.ICMPv4)
	case layers.LayerTypeICMPv6:
		return new(layers.ICMPv6)
	}
	return nil
}

// describeHeader describes a decoded header in l. It returns the header's length, and whether another may follow.
func describeHeader(l *Layer, header gopacket.DecodingLayer) (n int, more bool) {
	switch h := header.(type) {
	case *layers.IPv4:
		l.Summary = addresses(h.SrcIP, h.DstIP)
		l.addNumber("identification", h.Id)
		l.addNumber("TTL", h.TTL)
		if h.NextLayerType() == gopacket.LayerTypeFragment {
			l.addNumber("fragment offset", 8*int(h.FragOffset))
		}
		return len(h.Contents), true
	case *layers.IPv6:
		l.Summary = addresses(h.SrcIP, h.DstIP)
		l.addNumber("flow label", h.FlowLabel)
		l.addNumber("hop limit", h.HopLimit)
		if h.HopByHop != nil {
			return len(h.Contents) + h.HopByHop.ActualLength, true
		}
		return len(h.Contents), true
	case *layers.IPv6ExtensionSkipper:
		return len(h.Contents), true
	case *layers.TCP:
		describeTCP(l, h)
		n = len(h.Contents)
	case *layers.UDP:
		l.Summary = fmt.Sprintf("%d > %d", h.SrcPort, h.DstPort)
		n = len(h.Contents)
	case *layers.ICMPv4:
		l.Summary = h.TypeCode.String()
		n = len(h.Contents)
	case *layers.ICMPv6:
		l.Summary = h.TypeCode.String()
		n = len(h.Contents)
	}
	return n, false
}

func addresses(src, dst net.IP) string {
	from, _ := netip.AddrFromSlice(src)
	to, _ := netip.AddrFromSlice(dst)
	return from.String() + " > " + to.String()
}

func describeTCP(l *Layer, h *layers.TCP) {
	l.Summary = fmt.Sprintf("%d > %d", h.SrcPort, h.DstPort)
	l.addText("flags", []byte(Flags(h.Contents[13])))
	l.addNumber("seq", h.Seq)
	if h.ACK {
		l.addNumber("ack", h.Ack)
	}
	l.addNumber("window", h.Window)
	for _, o := range h.Options {
		if o.OptionType == layers.TCPOptionKindTimestamps && len(o.OptionData) == 8 {
			l.addNumber("timestamp", binary.BigEndian.Uint32(o.OptionData))
		}
	}
}

// Flags names the flags in byte 13 of a TCP header (RFC 9293 section 3.1).
func Flags(flags uint8) string {
	var set []string
	for bit, name := range [...]string{"FIN", "SYN", "RST", "PSH", "ACK", "URG", "ECE", "CWR"} {
		if flags>>bit&1 != 0 {
			set = append(set, name)
		}
	}
	return strings.Join(set, " ")
}
