package parsers

import (
	"encoding/binary"
	"errors"
	"fmt"

	"sheaf/parsers/ip"
)

// Every error from Decode wraps one of these. All errors are preallocated, so that bad packets cause no
// allocation.
var (
	ErrVersion = ip.ErrVersion
	ErrShort   = ip.ErrShort
	ErrLength  = errors.New("length field disagrees with the packet")
	ErrHeader  = ip.ErrHeader
)

var (
	errIPLength    = fmt.Errorf("IP length: %w", ErrLength)
	errIPv4Options = fmt.Errorf("IPv4 options: %w", ErrHeader)
	errTCPShort    = fmt.Errorf("TCP header: %w", ErrShort)
	errTCPOffset   = fmt.Errorf("TCP data offset: %w", ErrHeader)
	errTCPOptions  = fmt.Errorf("TCP options: %w", ErrHeader)
	errUDPShort    = fmt.Errorf("UDP header: %w", ErrShort)
	errUDPLength   = fmt.Errorf("UDP length: %w", ErrLength)
)

const (
	minTCP = 20
	lenUDP = 8
)

// Decode fills seg from an IP packet, which seg borrows. It returns an error if the packet is malformed, and seg
// is then invalid.
func (d *Decoder) Decode(packet []byte, seg *Segment) error {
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
	*seg = Segment{Packet: packet}
	seg.HeaderLen = h.Len
	seg.Fragment = h.Fragment != ip.Whole
	seg.Key.set(&h)
	if seg.Fragment {
		return nil
	}
	if err := checkTransport(packet[seg.HeaderLen:], seg); err != nil {
		return err
	}
	if seg.TransportLen == 0 {
		return nil
	}
	return d.transport(seg)
}

// checkTransport validates the TCP or UDP header at the start of b and sets seg.TransportLen.
func checkTransport(b []byte, seg *Segment) error {
	switch seg.Key.Proto {
	case ip.TCP: // RFC 9293, section 3.1
		if len(b) < minTCP {
			return errTCPShort
		}
		header := int(b[12]>>4) * 4
		if header < minTCP || header > len(b) {
			return errTCPOffset
		}
		if !optionsFit(b[minTCP:header], 2) {
			return errTCPOptions
		}
		seg.TransportLen = header
	case ip.UDP: // RFC 768
		if len(b) < lenUDP {
			return errUDPShort
		}
		if int(binary.BigEndian.Uint16(b[4:])) != len(b) {
			return errUDPLength
		}
		seg.TransportLen = lenUDP
	}
	return nil
}

// optionsFit reports whether the lengths in a list of IPv4 or TCP options are valid. shortest is the minimum value
// of a length field. For IPv4 it is 3, one more than RFC 791 requires, because no IPv4 option is empty.
func optionsFit(b []byte, shortest int) bool {
	for len(b) > 0 {
		switch b[0] {
		case 0:
			return true
		case 1:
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
