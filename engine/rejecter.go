package engine

import (
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/datapath/icmplimit"
	"sheaf/engine/internal/packet/layer4"
	"sheaf/engine/internal/routing/peers"
	"sheaf/netstack"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// rejecter answers the packets that reach denies, so that their senders need not wait for a timeout.
// Its zero value is ready for concurrent use.
type rejecter struct {
	mu sync.Mutex
	// limit is nil until the first packet is rejected.
	limit *icmplimit.Limiter
	buf   []byte
}

// reject sends the peer an ICMP error, which tells its gateway the reason. A SYN also gets a reset,
// because some hosts ignore ICMP errors while they connect (RFC 5461 section 2).
func (r *rejecter) reject(now time.Duration, p *peers.Peer, h *ip.Header) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.limit == nil {
		r.limit = icmplimit.New()
	}
	if layer4.TCPFlags(h).Contains(header.TCPFlagRst) || !r.limit.Allow(now, h, &p.RejectReserve) {
		return
	}
	report, reset := netstack.AppendRejection(r.buf[:0], h.Packet)
	for _, b := range [][]byte{report, reset} {
		if b != nil {
			r.buf = report
			p.PrefixMap.Load().Outbound(b)
			p.Lanes[tunnel.ClassMessages].Enqueue(now, b)
		}
	}
}
