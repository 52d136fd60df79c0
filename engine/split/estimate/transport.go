package estimate

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/linksize"
	"sheaf/tunnel"
)

const (
	// IPv6Extra is what each packet costs more over IPv6. The other sizes are those over IPv4.
	IPv6Extra = header.IPv6MinimumSize - header.IPv4MinimumSize

	// tcpTimestamps is the padded option of RFC 7323, which most hosts send in every segment.
	tcpTimestamps = 12
	// TCPHeaders is the size of a TCP segment without payload, such as a bare ACK or a keepalive.
	TCPHeaders = header.IPv4MinimumSize + header.TCPMinimumSize + tcpTimestamps

	udpHeaders = header.IPv4MinimumSize + header.UDPMinimumSize
	// QUICKeepalive is the datagram of one byte that keeps a NAT mapping open.
	QUICKeepalive = udpHeaders + 1
	// QUICProbe asks the peer for a sign of life, and quicAck is an acknowledgement in a packet of its
	// own. Both depend on quic-go's encoding, and were measured between live gateways.
	QUICProbe = 76
	quicAck   = 54

	// These are the ACK delays of QUIC (RFC 9000 section 18.2) and of Linux's TCP.
	quicAckDelay = 25 * time.Millisecond
	tcpAckDelay  = 40 * time.Millisecond
)

// A Transport describes the packets in which one transport carries a lane's stream.
type Transport struct {
	// Overhead is what a packet adds to the lane's bytes, of which it takes at most Payload.
	Overhead, Payload int
	// Ack is the size of an acknowledgement that has found no packet to ride on within AckDelay.
	Ack      int
	AckDelay time.Duration
}

// TransportOf describes a transport over IPv4.
func TransportOf(c tunnel.Carrier) Transport {
	if c == tunnel.QUIC {
		return Transport{
			Overhead: c.Overhead(),
			Payload:  udpHeaders + linksize.UDPPayload - c.Overhead(),
			Ack:      quicAck,
			AckDelay: quicAckDelay,
		}
	}
	return Transport{
		Overhead: c.Overhead(),
		Payload:  linksize.TCPSegment - tcpTimestamps,
		Ack:      TCPHeaders,
		AckDelay: tcpAckDelay,
	}
}

// Datagram returns the size of a thin datagram with so much payload.
func Datagram(payload int) int { return linksize.ThinOverhead + payload }
