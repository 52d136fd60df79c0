package pcap

import "encoding/binary"

// These are the maximum sizes of IP packets. The IPv6 length field excludes the header (RFC 8200 section 3). BIG
// TCP offload packets and jumbograms (RFC 2675) can be longer, and are skipped with SkipTooLong.
const (
	MaxIPv4 = 65535
	MaxIPv6 = 40 + 65535
)

// trimIP trims b to the length of the IP packet at its start, which removes Ethernet padding and the frame check
// sequence. cut is true if the capture truncated the frame. The result is borrowed from b.
func trimIP(b []byte, cut bool) ([]byte, SkipReason) {
	if len(b) == 0 {
		return nil, skipShort
	}

	var length, header, most int
	switch b[0] >> 4 {
	case 4:
		header = 20
		most = MaxIPv4
		if len(b) >= header {
			length = int(binary.BigEndian.Uint16(b[2:]))
			if length < max(header, int(b[0]&15)*4) {
				// The length field is unusable. It is 0 before TCP segmentation offload (TSO), and arbitrary in a
				// corrupt packet.
				length = 0
			}
		}
	case 6:
		header = 40
		most = MaxIPv6
		if len(b) >= header {
			length = int(binary.BigEndian.Uint16(b[4:]))
			const noNextHeader = 59
			if length != 0 || b[6] == noNextHeader {
				length += header
			} // Otherwise this is a jumbogram (RFC 2675) or a TSO packet, whose length is unknown.
		}
	default:
		return nil, SkipBadIP
	}

	switch {
	case len(b) < header && cut:
		return nil, SkipTruncated
	case len(b) < header:
		return nil, SkipBadIP
	case length > len(b):
		return nil, SkipTruncated
	case length != 0:
		return b[:length:length], SkipNone
	case cut: // The length is unknown, so only a complete frame shows where the packet ends.
		return nil, SkipTruncated
	case len(b) > most:
		return nil, SkipTooLong
	}
	return b[:len(b):len(b)], SkipNone
}
