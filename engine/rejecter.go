package engine

import (
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/packet"
	"sheaf/netstack"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// rejecter answers the packets that reach denies, so that their senders need not wait for a timeout.
// Its zero value is ready for concurrent use.
type rejecter struct {
	mu sync.Mutex
	// limit is nil until the first packet is rejected.
	limit *icmpLimiter
	buf   []byte
}

// reject sends the peer an ICMP error, which tells its gateway the reason. A SYN also gets a reset,
// because some hosts ignore ICMP errors while they connect (RFC 5461 section 2).
func (r *rejecter) reject(now time.Duration, p *peer, h *ip.Header) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limit == nil {
		r.limit = newICMPLimiter()
	}
	if packet.TCPFlags(h).Contains(header.TCPFlagRst) || !r.limit.allowWith(now, h, &p.rejectReserve) {
		return
	}
	report, reset := netstack.AppendRejection(r.buf[:0], h.Packet)
	for _, b := range [][]byte{report, reset} {
		if b != nil {
			r.buf = report
			p.prefixMap.Load().Outbound(b)
			p.lanes[tunnel.ClassMessages].Enqueue(now, b)
		}
	}
}
