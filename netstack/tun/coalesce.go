package tun

import (
	"bytes"
	"encoding/binary"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"

	"sheaf/netstack/internal/packet"
	"sheaf/parsers/ip"
)

const (
	minTCP = 20

	flagPSH = 0x08
	flagACK = 0x10
)

// splittable returns how many leading packets, at least one, may be written as one TCP super-segment. It accepts
// only packets that the kernel's segmentation (inet_gso_segment, ipv6_gso_segment, tcp_gso_segment) will restore
// byte for byte. wireguard's tun.Write would join more than that and reorder packets to do so, so it is given only
// runs that splittable has accepted.
//
// The kernel copies the first packet's headers to each segment, and then:
//
//   - increments the IPv4 identification;
//   - recomputes the lengths and both checksums, so the originals must be correct, and the TCP
//     checksum must not be 0x0000 or 0xFFFF, which are interchangeable;
//   - advances the sequence number by the segment size, so all segments but the last must have
//     the same payload length;
//   - clears PSH and FIN on all segments but the last.
func splittable(packets [][]byte) int {
	first := packets[0]
	at, ok := segmentStart(first)
	if !ok || first[at+13] != flagACK {
		return 1
	}

	options := at + int(first[at+12]>>4)*4
	size := len(first) - options
	total := len(first)
	seq := binary.BigEndian.Uint32(first[at+4:])
	for n, p := range packets[1:] {
		pAt, ok := segmentStart(p)
		if !ok || pAt != at || !sameHeaders(first, p, at, options, n+1) {
			return n + 1
		}

		payload := len(p) - options
		total += payload
		seq += uint32(size)
		if payload > size || total > packet.MaxSize || binary.BigEndian.Uint32(p[at+4:]) != seq {
			return n + 1
		}

		// A short segment or one with PSH can be joined, but only as the last.
		if payload < size || p[at+13] != flagACK {
			return n + 2
		}
	}
	return len(packets)
}

// sameHeaders reports whether p has the headers that the kernel would derive from first for the segment with the
// given number. Both packets must have passed segmentStart. at is the offset of their TCP headers, and options is
// the offset at which first's TCP header ends.
func sameHeaders(first, p []byte, at, options, number int) bool {
	if len(p) <= options {
		return false
	}

	// The comparisons skip the IP length and checksum, which the kernel recomputes.
	if first[0]>>4 == 4 {
		id := binary.BigEndian.Uint16(first[4:]) + uint16(number)
		if !bytes.Equal(first[0:2], p[0:2]) || binary.BigEndian.Uint16(p[4:]) != id ||
			!bytes.Equal(first[6:10], p[6:10]) || !bytes.Equal(first[12:20], p[12:20]) {
			return false
		}
	} else if !bytes.Equal(first[0:4], p[0:4]) || !bytes.Equal(first[6:40], p[6:40]) {
		return false
	}

	a, b := first[at:options], p[at:options]
	return bytes.Equal(a[0:4], b[0:4]) && // ports
		bytes.Equal(a[8:13], b[8:13]) && // acknowledgement, data offset, reserved bits
		a[13] == b[13]&^flagPSH &&
		bytes.Equal(a[14:16], b[14:16]) && // window
		bytes.Equal(a[18:], b[18:]) // urgent pointer, options
}

// segmentStart returns the offset of the TCP header in p, if the kernel's segmentation could have produced p. Such
// a packet has payload, correct lengths and a correct IP checksum, and has no IP options, extension headers or
// fragmentation. The TCP checksum is not verified here, because wireguard does not join packets in which it is
// wrong.
func segmentStart(p []byte) (at int, ok bool) {
	switch {
	case len(p) >= ip.MinIPv4+minTCP && p[0] == 0x45:
		at = ip.MinIPv4
		header := binary.BigEndian.Uint16(p[10:])
		if p[9] != ip.TCP || int(binary.BigEndian.Uint16(p[2:])) != len(p) ||
			p[6]&^0x40 != 0 || p[7] != 0 || // Only the DF flag may be set.
			header == 0xFFFF || checksum.Checksum(p[:ip.MinIPv4], 0) != 0xFFFF {
			return 0, false
		}
	case len(p) >= ip.MinIPv6+minTCP && p[0]>>4 == 6:
		at = ip.MinIPv6
		if p[6] != ip.TCP || int(binary.BigEndian.Uint16(p[4:])) != len(p)-ip.MinIPv6 {
			return 0, false
		}
	default:
		return 0, false
	}

	header := int(p[at+12]>>4) * 4
	sum := binary.BigEndian.Uint16(p[at+16:])
	return at, header >= minTCP && at+header < len(p) && sum != 0 && sum != 0xFFFF
}
