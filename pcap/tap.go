package pcap

import (
	"encoding/binary"
	"fmt"
	"math/bits"
)

// stripPPI removes a Per-Packet Information header: version (1), flags (1), total header length (2) and inner link
// type (4), all little-endian.
func stripPPI(b []byte) ([]byte, SkipReason) {
	if len(b) < 8 {
		return nil, skipShort
	}
	if b[0] != 0 {
		return nil, SkipBadLinkLayer
	}
	length, link := headPPI(b)
	return stripWrapped(b, 8, length, link)
}

func headPPI(b []byte) (length, link uint32) {
	return uint32(binary.LittleEndian.Uint16(b[2:])), binary.LittleEndian.Uint32(b[4:])
}

// stripPKTAP removes a macOS PKTAP header: header length (4), record type (4, which is 1 for a packet), inner link
// type (4), interface name (24) and more. It uses the capturing host's byte order, which is detected from the
// length being small.
func stripPKTAP(b []byte) ([]byte, SkipReason) {
	const (
		least  = 36
		packet = 1
	)
	if len(b) < 12 {
		return nil, skipShort
	}

	length, kind, link := headPKTAP(b)
	if kind != packet {
		return nil, SkipNotIP
	}
	return stripWrapped(b, least, length, link)
}

func headPKTAP(b []byte) (length, kind, link uint32) {
	length = binary.LittleEndian.Uint32(b)
	kind = binary.LittleEndian.Uint32(b[4:])
	link = binary.LittleEndian.Uint32(b[8:])
	if length > 0xffff {
		length = bits.ReverseBytes32(length)
		kind = bits.ReverseBytes32(kind)
		link = bits.ReverseBytes32(link)
	}
	return length, kind, link
}

// innerNote names the unsupported inner link type of a PPI or PKTAP frame.
func innerNote(outer LinkType, b []byte) string {
	var link uint32
	switch outer {
	case LinkPPI:
		_, link = headPPI(b)
	default:
		_, _, link = headPKTAP(b)
	}

	if link > 0xffff {
		return fmt.Sprintf("link type %d", link)
	}
	return "link type " + LinkType(link).String()
}

// tapOf returns up to 24 bytes, borrowed from the frame, that identify where it was captured. They are the
// interface index in SLL2, the direction and sender in SLL, and the interface name in PKTAP.
func tapOf(link LinkType, b []byte) []byte {
	switch {
	case link == LinkSLL2 && len(b) >= 20:
		return b[4:8]
	case link == LinkSLL && len(b) >= 16:
		return b[:14]
	case (link == LinkPKTAP || link == LinkUser2) && len(b) >= 36:
		return b[12:36]
	}
	return nil
}

// stripWrapped removes a PPI or PKTAP header of length bytes, which must be at least least, and then the inner
// link layer. Such headers may not be nested.
func stripWrapped(b []byte, least, length, link uint32) ([]byte, SkipReason) {
	switch {
	case length < least:
		return nil, SkipBadLinkLayer
	case uint64(len(b)) < uint64(length):
		return nil, skipShort
	case link > 0xffff || !LinkType(link).Supported():
		return nil, SkipUnsupportedLink
	}

	switch LinkType(link) {
	case LinkPPI, LinkPKTAP, LinkUser2:
		return nil, SkipBadLinkLayer
	}
	return stripLink(LinkType(link), b[length:])
}

// stripNFLOG removes a Linux netfilter log header: address family (1), version 0 (1), group (2), and attributes.
// Each attribute has a length (2) that includes its own header, a type (2), and a value that is padded to four
// bytes.
func stripNFLOG(b []byte) ([]byte, SkipReason) {
	const (
		inet        = 2
		inet6       = 10
		attrHeader  = 1 // EtherType (2), hook (1), padding (1); network byte order
		attrPayload = 9
	)

	if len(b) < 8 {
		return nil, skipShort
	}
	if b[1] != 0 {
		return nil, SkipBadLinkLayer
	}

	// Attribute headers use the capturing host's byte order. Types are small numbers, so the first attribute
	// reveals it.
	order := binary.ByteOrder(binary.LittleEndian)
	if b[6] == 0 {
		order = binary.BigEndian
	}

	typ := uint16(0)
	if b[0] == inet || b[0] == inet6 {
		typ = etherIPv4 // This serves for IPv6 too, because the packet gives its own version.
	}

	for b = b[4:]; len(b) > 0; {
		if len(b) < 4 {
			return nil, skipShort
		}
		length := int(order.Uint16(b))
		switch {
		case length < 4:
			return nil, SkipBadLinkLayer
		case length > len(b):
			return nil, skipShort
		}

		switch value := b[4:length]; order.Uint16(b[2:]) {
		case attrHeader:
			if typ == 0 && len(value) >= 2 { // Other families, such as bridge, can carry any EtherType.
				typ = binary.BigEndian.Uint16(value)
			}
		case attrPayload:
			if typ <= 1500 {
				return nil, SkipNotIP
			}
			return stripEtherType(typ, value)
		}
		b = b[min((length+3)&^3, len(b)):]
	}
	return nil, skipShort // the payload is missing
}
