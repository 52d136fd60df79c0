// Package packet builds the ICMP errors and TCP resets that a gateway originates, and
// classifies ICMP messages. It keeps no state, so rate limiting is up to the caller.
package packet

// These sizes are in bytes.
const (
	// MaxSize is the maximum length of an IP packet.
	MaxSize = 65535
	// MinMTU6 is the smallest MTU that IPv6 allows (RFC 8200 section 5).
	MinMTU6 = 1280
)
