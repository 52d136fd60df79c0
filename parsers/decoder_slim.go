//go:build slim

package parsers

import (
	"encoding/binary"

	"sheaf/parsers/ip"
)

// A Decoder parses IP packets. The zero value is ready.
//
// The slim build does not use gopacket, because linking its layers costs 5 MB of resident memory, mostly for
// tables that are filled at startup. It accepts the same packets as the full build.
type Decoder struct{}

// Decode fills seg from an IP packet, which seg borrows. It returns an error if the packet is malformed, and seg
// is then invalid.
func (*Decoder) Decode(packet []byte, seg *Segment) error {
	var h ip.Header
	if err := h.ParseShallow(packet); err != nil {
		return err
	}
	switch {
	case h.Total() != len(packet):
		return errIPLength
	case h.Version == 4 && !optionsFit(packet[ip.MinIPv4:h.Len], 3):
		return errIPv4Options
	}

	*seg = Segment{Packet: packet, HeaderLen: h.Len, Fragment: h.Fragment != ip.Whole}
	seg.Key.set(&h)
	if !seg.Fragment && !parseTransport(h.Payload(), seg) {
		return transportError(seg)
	}
	return nil
}

// parseTransport parses the TCP or UDP header at the start of b into seg. It reports false if that is malformed.
func parseTransport(b []byte, seg *Segment) bool {
	switch seg.Key.Proto {
	case ip.TCP: // RFC 9293, section 3.1
		if len(b) < minTCP {
			return false
		}
		header := int(b[12]>>4) * 4
		if header < minTCP || header > len(b) || !optionsFit(b[minTCP:header], 2) {
			return false
		}

		seg.TransportLen = header
		seg.Seq = binary.BigEndian.Uint32(b[4:])
		seg.Ack = binary.BigEndian.Uint32(b[8:])
		seg.Flags = b[13]
	case ip.UDP: // RFC 768
		if len(b) < lenUDP || int(binary.BigEndian.Uint16(b[4:])) != len(b) {
			return false
		}
		seg.TransportLen = lenUDP
	}
	return true
}

// optionsFit reports whether the lengths in a list of IPv4 or TCP options are valid. shortest is the minimum value
// of a length field. For IPv4 it is 3, one more than RFC 791 requires, because no IPv4 option is empty.
func optionsFit(b []byte, shortest int) bool {
	for len(b) > 0 {
		switch b[0] {
		case 0: // End of Option List
			return true
		case 1: // No-Operation
			b = b[1:]
		default:
			if len(b) < 2 || int(b[1]) < shortest || int(b[1]) > len(b) {
				return false
			}
			b = b[b[1]:]
		}
	}
	return true
}
