package peers

import (
	"net/netip"
	"sync"
	"time"

	"sheaf/parsers/ip"
)

// A UDP flow is remembered for at least udpFlowTime, as RFC 4787 (REQ-5) recommends for a NAT, unless
// maxUDPFlows newer ones displace it. Two generations of flows take at most 1 MB.
const (
	udpFlowTime = 5 * time.Minute
	maxUDPFlows = 4096
)

// UDPFlows remembers the UDP flows from the gateway's host to one peer's subnets, so that replies
// can be let in. The zero value is empty.
type UDPFlows struct {
	mu                sync.Mutex
	current, previous map[udpFlow]bool
	// rotated is when the current generation began.
	rotated time.Duration
}

type udpFlow struct{ src, dst netip.AddrPort }

func udpFlowOf(h *ip.Header) udpFlow {
	src, dst := h.Ports()
	return udpFlow{netip.AddrPortFrom(h.Src(), src), netip.AddrPortFrom(h.Dst(), dst)}
}

// Add records the flow of an outgoing datagram.
func (u *UDPFlows) Add(now time.Duration, h *ip.Header) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.rotate(now)
	if u.current == nil {
		u.current = map[udpFlow]bool{}
	}
	u.current[udpFlowOf(h)] = true
}

// HasReverse reports whether an incoming datagram answers a recorded flow.
func (u *UDPFlows) HasReverse(now time.Duration, h *ip.Header) bool {
	f := udpFlowOf(h)
	f.src, f.dst = f.dst, f.src
	u.mu.Lock()
	defer u.mu.Unlock()
	u.rotate(now)
	return u.current[f] || u.previous[f]
}

// rotate starts a new generation if the current one is old or full.
func (u *UDPFlows) rotate(now time.Duration) {
	switch age := now - u.rotated; {
	case age >= 2*udpFlowTime:
		u.current, u.previous, u.rotated = nil, nil, now
	case age >= udpFlowTime, len(u.current) >= maxUDPFlows:
		u.current, u.previous, u.rotated = nil, u.current, now
	}
}
