package engine

import (
	"encoding/binary"
	"hash/maphash"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/limit"
	"sheaf/parsers/ip"
)

// How many ICMP errors are sent. A flow gets one each 100 ms, and ten at once: more
// than TCP sends again while nothing answers (200 ms is Linux's shortest timer), while
// one that waits for nobody is not answered packet by packet. All together get 10,000 a
// second, and as many at once: thousands of clients that lose their link at the same
// time are all told, for a few hundredths of a core at most.
const (
	replyEvery    = 100 * time.Millisecond
	replyBurst    = 10
	allReplyEvery = 100 * time.Microsecond
	allReplyBurst = 10_000
	replyFlows    = 1 << 13 // buckets, of 8 bytes; flows that meet in one share it
)

// A replies says whether a packet that cannot be carried is to be answered: ICMP
// errors are to be bounded (RFC 1812 section 4.3.2.8, RFC 4443 section 2.4 (f)). It is
// for one goroutine.
type replies struct {
	all   limit.Bucket
	flows [replyFlows]limit.Bucket
	seed  maphash.Seed // so that nobody can choose to meet another's flow
}

func newReplies() *replies { return &replies{seed: maphash.MakeSeed()} }

// allow tells whether a packet with the header h may be answered at a time, and counts
// the answer.
func (r *replies) allow(now time.Duration, h *ip.Header) bool {
	if isSynAck(h) {
		return false
	}
	flow := &r.flows[r.hash(h)%replyFlows]
	return flow.Take(now, replyEvery, replyBurst) && r.all.Take(now, allReplyEvery, allReplyBurst)
}

// isSynAck reports whether a packet accepts a TCP connection. A server that gets an error
// for it forgets the connection (RFC 5461 section 4), which the client may have by an
// earlier copy: its next segment would be answered with a reset.
func isSynAck(h *ip.Header) bool {
	segment := header.TCP(h.Payload())
	return h.Proto == ip.TCP && len(segment) >= header.TCPMinimumSize && segment.Flags().Contains(header.TCPFlagSyn|header.TCPFlagAck)
}

// hash returns a number for a packet's flow: addresses, protocol, and ports where
// there are any.
func (r *replies) hash(h *ip.Header) uint64 {
	var key [16 + 16 + 4 + 1]byte
	src, dst := h.Src().As16(), h.Dst().As16()
	copy(key[:], src[:])
	copy(key[16:], dst[:])
	sport, dport := h.Ports()
	binary.BigEndian.PutUint16(key[32:], sport)
	binary.BigEndian.PutUint16(key[34:], dport)
	key[36] = h.Proto
	return maphash.Bytes(r.seed, key[:])
}
