package socket

import (
	"maps"
	"sync"
	"sync/atomic"

	"github.com/quic-go/quic-go/qlog"
)

// diversions lets a connection intercept packets that quic-go has built and not yet written.
// The table is bounded by quic-go's send queues, because each write removes its entry.
type diversions struct {
	count   atomic.Int32 // Mirrors len(pending), so that most writes need no checksum.
	mu      sync.Mutex
	pending map[qlog.DatagramPayloadChecksum]*Holder
}

// A Holder keeps the two packets that were last diverted to it. The zero value is empty.
type Holder struct{ packets [2]Packet }

// Divert puts the next packet with the given checksum into h instead of sending it.
func (d *diversions) Divert(sum qlog.DatagramPayloadChecksum, h *Holder) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pending == nil {
		d.pending = map[qlog.DatagramPayloadChecksum]*Holder{}
	}
	d.pending[sum] = h
	d.count.Store(int32(len(d.pending)))
}

// Held returns one of the packets in h. It starts with the newest and then alternates.
func (d *diversions) Held(h *Holder) (p Packet, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	p = h.packets[0]
	if h.packets[1].To != nil {
		h.packets = [2]Packet{h.packets[1], p}
	}
	return p, p.To != nil
}

// CancelDiversions removes the entries for h, whose connection has ended.
func (d *diversions) CancelDiversions(h *Holder) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.pending, func(_ qlog.DatagramPayloadChecksum, o *Holder) bool { return o == h })
	d.count.Store(int32(len(d.pending)))
}

// divert reports whether a holder has taken a copy of p.
func (d *diversions) divert(p Packet) bool {
	if d.count.Load() == 0 {
		return false
	}
	sum := qlog.CalculateDatagramPayloadChecksum(p.Payload)
	d.mu.Lock()
	defer d.mu.Unlock()
	h := d.pending[sum]
	if h == nil {
		return false
	}
	h.packets = [2]Packet{p.clone(), h.packets[0]}
	delete(d.pending, sum)
	d.count.Store(int32(len(d.pending)))
	return true
}
