// Package linksize defines how large the tunnel's packets can be, in bytes. The transports that send
// them, the schedulers that fill them and the estimates of their cost all take the limits from here.
package linksize

const (
	// DefaultMTU limits the hosts' packets that enter the tunnel, unless an MTU is configured.
	DefaultMTU = 1500

	// UDPPayload is the largest UDP payload that the tunnel sends: the smallest limit that QUIC allows
	// (RFC 9000 section 14). It passes through IPv6 tunnels and other VPNs.
	UDPPayload = 1200

	// ThinOverhead is the number of bytes that a thin datagram adds to its payload: IPv4 20, UDP 8, flags 1,
	// counter 1 and tag 16.
	ThinOverhead = 46

	// TCPSegment is the MSS of the tunnel's TCP connections. It fits a path MTU of 1,200 over IPv6, which
	// is too small for QUIC. The kernel detects MTU black holes only if tcp_mtu_probing is on, and
	// full-size segments would save just 1 % of a bulk transfer.
	TCPSegment = 1200 - 40 - 20

	// FullBatch is the estimated size of a frame that ends a batch. It leaves room for error below the
	// largest datagram. A longer frame takes several packets, so more delay would save little.
	FullBatch = UDPPayload - UDPPayload/8
)
