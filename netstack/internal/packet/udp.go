package packet

import (
	"encoding/binary"
	"iter"
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers/ip"
)

const (
	// An IPv4 packet of up to maxAtomic bytes fits every link in practice. It gets DF, because it then needs no
	// identification (RFC 6864 section 4.1), which would cost bytes in the tunnel.
	maxAtomic = 552
	udpTTL    = 64
)

// A Datagram is a UDP datagram between two addresses of the same family.
type Datagram struct {
	From, To netip.AddrPort
	Payload  []byte // Payload is borrowed.
}

// Packets yields the datagram as one IP packet, or as fragments of at most mtu bytes. Each is borrowed until the next.
// It yields nothing if the payload is too long for IP. It calls nextID if the packets need an identification.
func (d Datagram) Packets(mtu int, nextID func() uint32) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		isIPv4 := d.To.Addr().Is4()
		length := header.UDPMinimumSize + len(d.Payload)
		if length > 0xffff || (isIPv4 && ip.MinIPv4+length > 0xffff) {
			return
		}
		if isIPv4 {
			d.yieldIPv4(mtu, nextID, yield)
		} else {
			d.yieldIPv6(mtu, nextID, yield)
		}
	}
}

// encode returns the UDP header and the payload, after headroom bytes.
func (d Datagram) encode(headroom int) []byte {
	b := make([]byte, headroom+header.UDPMinimumSize+len(d.Payload))
	u := header.UDP(b[headroom:])
	u.Encode(&header.UDPFields{SrcPort: d.From.Port(), DstPort: d.To.Port(), Length: uint16(len(u))})
	copy(u.Payload(), d.Payload)
	sum := ^checksum.Checksum(u, header.PseudoHeaderChecksum(header.UDPProtocolNumber, d.From.Addr(), d.To.Addr(), uint16(len(u))))
	if sum == 0 { // Zero would mean that there is no checksum (RFC 768).
		sum = 0xffff
	}
	u.SetChecksum(sum)
	return b
}

// pieces cuts the bytes after the headroom into packets of at most mtu bytes, and yields each with its offset. The
// headroom of a packet overlaps the end of the previous one.
func pieces(b []byte, headroom, mtu int) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		step := (mtu - headroom) &^ 7
		offset := 0
		for ; len(b)-offset > mtu; offset += step {
			if !yield(offset, b[offset:offset+headroom+step]) {
				return
			}
		}
		yield(offset, b[offset:])
	}
}

// yieldIPv4 leaves DF clear on long packets, so that a router before a smaller MTU can fragment them further.
func (d Datagram) yieldIPv4(mtu int, nextID func() uint32, yield func([]byte) bool) {
	b := d.encode(ip.MinIPv4)
	common := header.IPv4Fields{TTL: udpTTL, Protocol: ip.UDP, SrcAddr: d.From.Addr(), DstAddr: d.To.Addr()}
	if len(b) <= maxAtomic {
		common.Flags = header.IPv4FlagDontFragment
	} else {
		common.ID = uint16(nextID())
	}
	for offset, p := range pieces(b, ip.MinIPv4, mtu) {
		fields := common
		fields.TotalLength = uint16(len(p))
		fields.FragmentOffset = uint16(offset)
		if offset+len(p) < len(b) {
			fields.Flags = header.IPv4FlagMoreFragments
		}
		h := header.IPv4(p)
		h.Encode(&fields)
		h.SetChecksum(^h.CalculateChecksum())
		if !yield(p) {
			return
		}
	}
}

// yieldIPv6 adds a fragment header (RFC 8200 section 4.5) only if the datagram does not fit.
func (d Datagram) yieldIPv6(mtu int, nextID func() uint32, yield func([]byte) bool) {
	const headroom = ip.MinIPv6 + header.IPv6FragmentHeaderSize
	b := d.encode(headroom)
	if whole := b[header.IPv6FragmentHeaderSize:]; len(whole) <= mtu {
		d.putIPv6(whole, ip.UDP)
		yield(whole)
		return
	}
	id := nextID()
	for offset, p := range pieces(b, headroom, mtu) {
		d.putIPv6(p, header.IPv6FragmentHeader)
		word := uint32(ip.UDP)<<24 | uint32(offset)
		if offset+len(p) < len(b) {
			word |= 1 // More fragments follow.
		}
		binary.BigEndian.PutUint32(p[ip.MinIPv6:], word)
		binary.BigEndian.PutUint32(p[ip.MinIPv6+4:], id)
		if !yield(p) {
			return
		}
	}
}

func (d Datagram) putIPv6(p header.IPv6, next tcpip.TransportProtocolNumber) {
	p.Encode(&header.IPv6Fields{
		PayloadLength:     uint16(len(p) - ip.MinIPv6),
		TransportProtocol: next,
		HopLimit:          udpTTL,
		SrcAddr:           d.From.Addr(),
		DstAddr:           d.To.Addr(),
	})
}
