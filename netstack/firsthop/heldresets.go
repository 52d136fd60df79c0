//go:build !slim

package firsthop

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/base/lifecycle"
	"sheaf/parsers/ip"
)

const (
	// maxHeld limits the connections of one guest whose reset is held. The segments of further ones are dropped.
	maxHeld = 16384
	// maxHeldSize admits every segment without payload or IP options.
	maxHeldSize = ip.MinIPv6 + header.TCPHeaderMaximumSize
	// A link signals no change of its state, so a port that holds resets polls it every heldPoll. Each poll releases
	// at most heldBurst segments, which fit the guest's queue.
	heldPoll  = 250 * time.Millisecond
	heldBurst = queueFrames / 4
)

// heldResets keeps the segments that end a guest's TCP connections while the guest is paused, or while its hypervisor
// has yet to reconnect. Nobody retransmits those segments, so a guest that only listens would otherwise wait for ever.
type heldResets struct {
	added chan struct{} // added wakes releaseResets.

	mu       sync.Mutex
	segments map[connection][]byte // segments owns the newest segment of each connection.
}

type connection struct{ remote, guest netip.AddrPort }

// endsConnection reports whether a packet is a reset or a SYN-ACK. A gateway that has lost a connection sends a
// SYN-ACK to learn the sequence number for its reset (RFC 5961 section 4.2).
func endsConnection(h *ip.Header) bool {
	if h.Proto != ip.TCP || h.Len == 0 || h.Fragment != ip.Whole || len(h.Packet) > maxHeldSize {
		return false
	}
	segment := header.TCP(h.Payload())
	if len(segment) < header.TCPMinimumSize {
		return false
	}
	return segment.Flags().Contains(header.TCPFlagRst) || segment.Flags().Contains(header.TCPFlagSyn|header.TCPFlagAck)
}

// add copies a segment, and reports whether there was room.
func (r *heldResets) add(h *ip.Header) bool {
	src, dst := h.Ports()
	key := connection{netip.AddrPortFrom(h.Src(), src), netip.AddrPortFrom(h.Dst(), dst)}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.segments) == maxHeld && r.segments[key] == nil {
		return false
	}
	if r.segments == nil {
		r.segments = make(map[connection][]byte)
	}
	r.segments[key] = slices.Clone(h.Packet)
	lifecycle.Signal(r.added)
	return true
}

// release passes up to heldBurst segments to send, and stops at the first that send does not take.
func (r *heldResets) release(send func(guest netip.Addr, segment []byte) bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	sent := 0
	for key, segment := range r.segments {
		if sent == heldBurst || !send(key.guest.Addr(), segment) {
			lifecycle.Signal(r.added)
			return
		}
		delete(r.segments, key)
		sent++
	}
	r.segments = nil
}

// releaseResets delivers the held segments whenever the guest is back, until the port is closed.
func (p *port) releaseResets() {
	for {
		select {
		case <-p.held.added:
		case <-p.ctx.Done():
			return
		}
		p.held.release(p.sendHeld)
		select {
		case <-time.After(heldPoll):
		case <-p.ctx.Done():
			return
		}
	}
}

func (p *port) sendHeld(guest netip.Addr, segment []byte) bool {
	id := p.identity.Load()
	switch {
	case !p.link.Status().Up:
		return false
	case !id.known:
		p.resolveMAC(guest)
		return false
	case id.owns(guest):
		p.enqueue(id, segment, &p.own)
	}
	return true
}
