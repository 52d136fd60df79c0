package conntrack

import (
	"maps"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/parsers"
	"sheaf/parsers/ip"
)

const (
	// maxOpenings bounds the SYNs that are remembered. Split mode may take the repeats of further ones.
	maxOpenings = 256
	// openingTimeout is longer than a server repeats its SYN-ACK, and than a client pauses between two SYNs.
	openingTimeout = 70 * time.Second
)

// openings holds the SYNs that have crossed, until their handshakes end. The table's lock guards it.
type openings struct {
	syns  map[parsers.FlowKey]opening
	swept time.Duration
}

type opening struct {
	isn  uint32
	seen time.Duration
}

// IsRepeatedSYN reports whether a packet repeats a SYN that has crossed. That must stay in packet mode, even if
// split mode could take it now. Otherwise both the server and the gateway would answer it.
func (t *Table) IsRepeatedSYN(now time.Duration, h *ip.Header) bool {
	b := segment(h)
	if b == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.openings.has(now, parsers.KeyOf(h), b)
}

func (o *openings) has(now time.Duration, key parsers.FlowKey, b header.TCP) bool {
	first, ok := o.syns[key]
	return ok && isSYN(b) && first.isn == b.SequenceNumber() && now-first.seen < openingTimeout
}

func isSYN(b header.TCP) bool {
	return b.Flags()&(header.TCPFlagSyn|header.TCPFlagAck) == header.TCPFlagSyn
}

// follow records a segment that goes to the peer, and reports whether it is a repeated SYN.
func (o *openings) follow(now time.Duration, key parsers.FlowKey, b header.TCP) (isRepeated bool) {
	if !isSYN(b) {
		delete(o.syns, key)
		return false
	}
	isRepeated = o.has(now, key, b)
	if o.syns == nil {
		o.syns = make(map[parsers.FlowKey]opening)
	}
	if len(o.syns) >= maxOpenings && now-o.swept >= sweepInterval {
		o.sweep(now)
	}
	if _, known := o.syns[key]; known || len(o.syns) < maxOpenings {
		o.syns[key] = opening{b.SequenceNumber(), now}
	}
	return isRepeated
}

// sweep removes the expired SYNs.
func (o *openings) sweep(now time.Duration) {
	o.swept = now
	maps.DeleteFunc(o.syns, func(_ parsers.FlowKey, first opening) bool { return now-first.seen >= openingTimeout })
}
