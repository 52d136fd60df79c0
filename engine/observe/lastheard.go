package observe

import (
	"slices"
	"sync"
	"time"

	"sheaf/tunnel"
)

// LastHeard estimates when anything, including a keepalive, last arrived from a peer. It polls the
// transport's packet counter, so the estimate is early by at most the time between two polls.
type LastHeard struct {
	mu           sync.Mutex
	packets      uint64
	polled, last time.Time
}

// Poll updates and returns the estimate, which is zero if the peer was never heard. It takes the
// number of packets received so far and the exact arrival time of the last frame.
func (h *LastHeard) Poll(link tunnel.PeerStatus, packets uint64, lastFrame time.Time) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	candidates := []time.Time{h.last, lastFrame}
	if link.Connected && packets > h.packets { // A refusal need not come from the peer.
		candidates = append(candidates, link.Since, h.polled)
	}
	h.last = slices.MaxFunc(candidates, time.Time.Compare)
	h.packets = max(h.packets, packets)
	h.polled = time.Now()
	if h.last.IsZero() {
		return h.last
	}
	// The monotonic clock gives the age, which stays right if the wall clock has been set since.
	return h.polled.Add(h.last.Sub(h.polled))
}
