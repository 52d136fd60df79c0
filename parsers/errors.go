package parsers

import (
	"errors"
	"fmt"

	"sheaf/parsers/ip"
)

// Every error from Decode wraps one of these.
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
	errTCPHeader   = fmt.Errorf("TCP data offset or options: %w", ErrHeader)
	errUDPShort    = fmt.Errorf("UDP header: %w", ErrShort)
	errUDPLength   = fmt.Errorf("UDP length: %w", ErrLength)
)

// These are the lengths of a TCP header without options and of a UDP header, in bytes.
const (
	minTCP = 20
	lenUDP = 8
)

// transportError returns the error for the malformed TCP or UDP header of a segment whose IP header is valid.
func transportError(seg *Segment) error {
	isTCP := seg.Key.Proto == ip.TCP
	left := len(seg.Packet) - seg.HeaderLen
	switch {
	case isTCP && left < minTCP:
		return errTCPShort
	case isTCP:
		return errTCPHeader
	case left < lenUDP:
		return errUDPShort
	}
	return errUDPLength
}
