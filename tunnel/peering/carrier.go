package peering

import (
	"fmt"
	"strings"
)

// Carrier identifies the transport protocol between two gateways.
type Carrier uint8

const (
	QUIC  Carrier = 1 + iota // QUIC version 1 over UDP (RFC 9000)
	TLS                      // TLS 1.3 over TCP
	Plain                    // TCP with neither encryption nor authentication
)

// String returns "quic", "tls" or "plain".
func (c Carrier) String() string {
	switch c {
	case QUIC:
		return "quic"
	case TLS:
		return "tls"
	case Plain:
		return "plain"
	}
	return fmt.Sprintf("Carrier(%d)", uint8(c))
}

// ParseCarrier is the inverse of [Carrier.String]. Case does not matter.
func ParseCarrier(s string) (Carrier, error) {
	for _, c := range []Carrier{QUIC, TLS, Plain} {
		if strings.EqualFold(strings.TrimSpace(s), c.String()) {
			return c, nil
		}
	}
	return 0, fmt.Errorf("%w: unknown transport %q; expected quic, tls or plain", ErrConfig, s)
}

// Overhead returns the approximate bytes that the transport adds to each packet over IPv4, including the IP header
// and piggybacked acknowledgements.
func (c Carrier) Overhead() int {
	switch c {
	case TLS:
		return overheadTLS
	case Plain:
		return overheadPlain
	}
	return overheadQUIC
}

// These are the overheads of a packet with one small frame over IPv4, in bytes.
// For QUIC, TestOverhead measures 59.9 to 60.6. A separate ACK of about 50
// bytes follows unless a reply carries it within 25 ms. TCP needs 20 bytes for
// IP and 32 for its header with timestamps, so a pure ACK takes 52. TLS adds 5
// for the record header, 1 for the content type and 16 for the tag.
const (
	overheadQUIC  = 60
	overheadPlain = 52
	overheadTLS   = overheadPlain + 22
)

// Class is the kind of traffic on a lane. Classes do not wait for one another.
type Class uint8

const (
	ClassMessages Class = iota // pub-sub messages and control
	ClassBulk                  // everything else
	// NumClasses is the number of classes, and the largest number of lanes that
	// a peer has at a time.
	NumClasses
)

// String returns "messages" or "bulk".
func (c Class) String() string {
	switch c {
	case ClassMessages:
		return "messages"
	case ClassBulk:
		return "bulk"
	}
	return fmt.Sprintf("Class(%d)", uint8(c))
}
