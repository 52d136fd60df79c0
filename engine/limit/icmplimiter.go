package limit

import (
	"encoding/binary"
	"hash/maphash"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/layer4"
	"sheaf/parsers/ip"
)

// One flow gets an error every 100 ms, which is more often than TCP retransmits. All flows together
// get 10,000 a second, so that thousands of clients learn of an outage at once.
const (
	replyEvery    = 100 * time.Millisecond
	ICMPFlowBurst = 10
	allReplyEvery = 100 * time.Microsecond
	allReplyBurst = 10_000
	replyFlows    = 1 << 13 // Flows whose hashes collide share a bucket.

	// Beyond that, each peer's flows get 10 a second, so one site cannot use up the errors of all.
	reserveEvery = 100 * time.Millisecond
	reserveBurst = 100
)

// An ICMPLimiter decides which packets are answered with an ICMP error (RFC 1812 section 4.3.2.8, RFC 4443
// section 2.4 (f)). It is not safe for concurrent use.
type ICMPLimiter struct {
	all   Bucket
	flows [replyFlows]Bucket
	seed  maphash.Seed // The random seed prevents deliberate collisions.
}

// NewICMPLimiter returns an ICMPLimiter that has answered nothing yet.
func NewICMPLimiter() *ICMPLimiter { return &ICMPLimiter{seed: maphash.MakeSeed()} }

// Allow reports whether a packet may be answered with an error, and charges for the answer. It falls back on a peer's
// reserve, which may be nil.
func (l *ICMPLimiter) Allow(now time.Duration, h *ip.Header, reserve *Bucket) bool {
	// An error about a SYN-ACK makes the server forget the connection (RFC 5461 section 4), although
	// the client may have received an earlier copy. Its next segment would then be reset.
	// The same holds for a bare ACK, with which a server may answer a repeated SYN.
	flags := layer4.TCPFlags(h)
	tcp := header.TCP(h.Payload())
	if flags.Contains(header.TCPFlagSyn|header.TCPFlagAck) ||
		(flags == header.TCPFlagAck && len(tcp) == int(tcp.DataOffset())) {
		return false
	}
	flow := &l.flows[l.hash(h)%replyFlows]
	before := *flow
	if !flow.Take(now, replyEvery, ICMPFlowBurst) {
		return false
	}
	if l.all.Take(now, allReplyEvery, allReplyBurst) ||
		(reserve != nil && reserve.Take(now, reserveEvery, reserveBurst)) {
		return true
	}
	*flow = before // Otherwise an unanswered flood would empty the buckets of all flows.
	return false
}

// hash hashes a packet's addresses, protocol and ports.
func (l *ICMPLimiter) hash(h *ip.Header) uint64 {
	var key [16 + 16 + 4 + 1]byte
	src, dst := h.Src().As16(), h.Dst().As16()
	copy(key[:], src[:])
	copy(key[16:], dst[:])
	sport, dport := h.Ports()
	binary.BigEndian.PutUint16(key[32:], sport)
	binary.BigEndian.PutUint16(key[34:], dport)
	key[36] = h.Proto
	return maphash.Bytes(l.seed, key[:])
}
