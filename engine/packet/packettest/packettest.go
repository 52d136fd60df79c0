// Package packettest builds minimal IP packets for tests. Their checksums are zero, except in a [Transfer].
package packettest

import (
	"encoding/binary"
	"net/netip"

	"sheaf/parsers/ip"
)

// UDP returns an empty datagram from port 40000 to port 1883.
func UDP(src, dst string) []byte {
	from, to := netip.MustParseAddr(src), netip.MustParseAddr(dst)
	var p []byte
	if from.Is4() {
		p = append([]byte{0x45, 0, 0, 28, 0, 0, 0x40, 0, 64, 17, 0, 0}, from.AsSlice()...)
	} else {
		p = append([]byte{0x60, 0, 0, 0, 0, 8, 17, 64}, from.AsSlice()...)
	}
	return append(append(p, to.AsSlice()...), 0x9C, 0x40, 7, 0x5B, 0, 8, 0, 0)
}

// Set changes one byte of p and returns p.
func Set(p []byte, at int, value byte) []byte {
	p[at] = value
	return p
}

// TCP returns an empty segment without flags.
func TCP(src, dst netip.AddrPort) []byte {
	p := UDP(src.Addr().String(), dst.Addr().String())
	at := len(p) - 8
	p = append(p[:at], make([]byte, 20)...)
	if dst.Addr().Is4() {
		p[9] = ip.TCP
		binary.BigEndian.PutUint16(p[2:], uint16(len(p)))
	} else {
		p[6] = ip.TCP
		binary.BigEndian.PutUint16(p[4:], uint16(len(p)-at))
	}
	binary.BigEndian.PutUint16(p[at:], src.Port())
	binary.BigEndian.PutUint16(p[at+2:], dst.Port())
	p[at+12] = 5 << 4
	return p
}

// Header parses as much of the IP header as is valid.
func Header(p []byte) *ip.Header {
	var h ip.Header
	_ = h.Parse(p)
	return &h
}
