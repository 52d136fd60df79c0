// Package splitmark recognises the segments of split mode among IP packets, for the packages that parse and count
// payloads. Package stream builds those segments.
package splitmark

// These are the offsets of the hop limit in the IP headers (RFC 791 section 3.1 and RFC 8200 section 3).
const (
	hopLimit4 = 8
	hopLimit6 = 7
)

// These are TCP flags (RFC 9293 section 3.1).
const (
	flagSYN = 0x02
	flagECE = 0x40
	flagCWR = 0x80
)

// IsSegment reports whether a valid IP packet has the hop limit of a segment, which is zero.
func IsSegment(packet []byte) bool {
	if packet[0]>>4 == 6 {
		return packet[hopLimit6] == 0
	}
	return packet[hopLimit4] == 0
}

// IsControl reports whether the payload of a packet with the given TCP flags is a message between the gateways, and
// not a part of a host's byte stream. Such a message describes a client's TLS, or belongs to a stream's exchange.
func IsControl(packet []byte, flags uint8) bool {
	return flags&(flagECE|flagCWR) != 0 && flags&flagSYN == 0 && IsSegment(packet)
}
