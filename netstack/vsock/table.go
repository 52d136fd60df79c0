//go:build linux && !slim

package vsock

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/netstack/vsock/vsockaddr"
)

// These limits apply to each guest.
const (
	// memoryOfGuest limits the total size of a guest's receive buffers. It allows 1024 streams with a full window
	// and 4096 more with a small one, enough for the subscribers of a broker.
	memoryOfGuest = 32 << 20

	// maxInbound limits the streams that the guest opens. Each also becomes a connection through the tunnel, of
	// which a gateway allows 16384.
	maxInbound = 1024

	// maxResets limits the queued resets for unknown streams. At the limit, no more packets are read from the
	// guest. It is twice the number of packets read in one batch.
	maxResets = 2 * burst

	// closeTimeout is how long a guest may take to confirm a shutdown before the stream is reset. It equals
	// Linux's VSOCK_CLOSE_TIMEOUT.
	closeTimeout = 8 * time.Second

	// firstPort is the lowest source port of connections from the host. It starts the dynamic range (RFC 6335
	// section 6).
	firstPort = 49152
)

// A key identifies a stream by its host port and guest port.
type key struct{ local, peer uint32 }

// counters holds a port's statistics, totalled over all its sessions.
type counters struct {
	received, sent      uint64 // packets
	bytesFrom, bytesTo  uint64 // payload bytes from and to the guest
	calls, dials        uint64 // streams opened by the guest, and by the host
	refused             uint64 // requests from the guest that found no listener or hit a limit
	stray               uint64 // packets whose source CID was not the guest's
	violations, overdue uint64 // streams reset for a protocol error, and for an unconfirmed shutdown
}

// A table holds the streams between one guest and the host.
type table struct {
	cid     uint64
	count   *counters
	streams map[key]*stream
	memory  int // buffer bytes reserved by streams, including removed ones that a conn still holds
	calls   int // streams opened by the guest, counted in the same way
	port    uint32

	first, last *stream   // the send queue: a linked list of streams with a packet to send
	closing     []*stream // streams awaiting confirmation, by deadline; may include finished ones
	resets      []header  // queued replies to packets for unknown streams
}

func newTable(cid uint32, count *counters) *table {
	return &table{cid: uint64(cid), count: count, streams: make(map[key]*stream), port: firstPort - 1}
}

// full reports whether the reset queue is full. If so, packets must be sent before any more are received.
func (t *table) full() bool { return len(t.resets) >= maxResets }

// receive processes a packet from the guest. The table must not be full. payload is borrowed for the call, and may
// be truncated if it is too long for any stream's window. receive returns the packet's stream, or nil. If that
// stream is in phase offered, the caller must call admit or refuse.
func (t *table) receive(h *header, payload []byte) (s *stream) {
	t.count.received++
	if h.srcCID != t.cid {
		t.count.stray++ // A reset is pointless, since it would be addressed to the wrong CID.
		return nil
	}
	s = t.streams[key{h.dstPort, h.srcPort}]
	switch {
	case h.kind != typeStream || h.dstCID != vsockaddr.HostCID || (s == nil && h.op != opRequest):
		t.queueReset(h)
		return nil
	case s == nil:
		return t.offer(h)
	case s.phase == broken:
		if h.op == opReset {
			t.remove(s)
		}
		return s
	}
	t.handle(s, h, payload)
	t.ready(s)
	return s
}

// queueReset answers a packet for an unknown stream with a reset (section 5.10.6.4), unless the packet is itself a
// reset.
func (t *table) queueReset(h *header) {
	if h.op == opReset {
		return
	}
	if h.op == opRequest {
		t.count.refused++
	}
	t.resets = append(t.resets, header{
		srcCID: h.dstCID, dstCID: h.srcCID, srcPort: h.dstPort, dstPort: h.srcPort, kind: h.kind, op: opReset,
	})
}

// offer creates a stream for the guest's connection request, or refuses the request if a limit is reached.
func (t *table) offer(h *header) *stream {
	if t.calls >= maxInbound {
		t.queueReset(h)
		return nil
	}
	s := t.add(key{h.dstPort, h.srcPort})
	if s == nil {
		t.queueReset(h)
		return nil
	}
	s.inbound = true
	s.peerAlloc = h.alloc
	s.peerForwarded = h.forwarded
	t.calls++
	return s
}

// add creates a stream and reserves its buffer. It returns nil if the guest's memory budget is used up.
func (t *table) add(k key) *stream {
	size := window
	if t.memory+window > memoryOfGuest/2 {
		size = smallWindow
	}
	if t.memory+size > memoryOfGuest {
		return nil
	}
	t.memory += size
	s := &stream{local: k.local, peer: k.peer, in: buffer{size: size}}
	t.streams[k] = s
	return s
}

// admit accepts an offered stream on behalf of a conn, and schedules the response.
func (t *table) admit(s *stream) {
	t.count.calls++
	s.phase = open
	s.held = true
	s.needs = needResponse
	t.ready(s)
}

// refuse removes an offered stream and answers its request with a reset.
func (t *table) refuse(s *stream) {
	t.remove(s)
	t.queueReset(&header{
		srcCID: t.cid, dstCID: vsockaddr.HostCID, srcPort: s.peer, dstPort: s.local, kind: typeStream, op: opRequest,
	})
}

// dial creates a stream to a port of the guest on behalf of a conn, and schedules the request. It returns ENOBUFS
// if the guest's memory budget is used up.
func (t *table) dial(port uint32) (*stream, error) {
	for range len(t.streams) + 1 { // That many candidates must include a free source port.
		t.port++
		if t.port > vsockaddr.MaxPort {
			t.port = firstPort
		}
		k := key{t.port, port}
		if t.streams[k] != nil {
			continue
		}
		s := t.add(k)
		if s == nil {
			break
		}
		s.phase = connecting
		s.held = true
		s.needs = needRequest
		t.ready(s)
		return s, nil
	}
	return nil, unix.ENOBUFS
}

// abort schedules a reset of the stream. Read and Write then return err.
func (t *table) abort(s *stream, err error) {
	if s.phase >= broken {
		return
	}
	if s.phase == connecting && s.needs&needRequest != 0 {
		s.err = err
		t.remove(s) // The request was never sent, so no reset is needed.
		return
	}
	s.phase = broken
	s.err = err
	s.out = nil
	t.ready(s)
}

// close releases a stream when its conn is closed. It shuts down both directions, or resets the stream if hard is
// set.
func (t *table) close(s *stream, hard bool, now time.Time) {
	if !s.held {
		return
	}
	s.held = false
	s.end(noMore)
	switch {
	case s.phase == gone:
		t.free(s)
	case hard || s.phase == connecting:
		t.abort(s, unix.ECONNABORTED)
	case s.phase == open:
		s.phase = closing
		s.deadline = now.Add(closeTimeout)
		if len(t.closing) > 2*len(t.streams) { // Most entries are stale, so compact the list.
			t.closing = slices.DeleteFunc(t.closing, func(s *stream) bool { return s.phase != closing })
		}
		t.closing = append(t.closing, s)
		t.ready(s)
	}
}

// expire resets the streams whose shutdown the guest has not confirmed in time. It returns the next deadline, or
// the zero time if there is none.
func (t *table) expire(now time.Time) (next time.Time) {
	for len(t.closing) > 0 {
		s := t.closing[0]
		if s.phase == closing {
			if s.deadline.After(now) {
				return s.deadline
			}
			t.count.overdue++
			t.abort(s, unix.ETIMEDOUT)
		}
		t.closing[0] = nil
		t.closing = t.closing[1:]
	}
	t.closing = nil
	return time.Time{}
}

// remove takes a stream out of the table.
func (t *table) remove(s *stream) {
	t.unready(s)
	delete(t.streams, key{s.local, s.peer})
	s.phase = gone
	s.out = nil
	if s.err == nil {
		s.err = unix.ECONNRESET
	}
	if !s.held {
		t.free(s)
	}
}

// free returns a stream's buffer and quota. It is called once the stream is removed and no conn holds it.
func (t *table) free(s *stream) {
	s.in.release()
	t.memory -= s.in.size
	if s.inbound {
		t.calls--
	}
}

// ready adds s to the send queue if it has a packet to send. If s has data but no credit, it also schedules a
// credit request.
func (t *table) ready(s *stream) {
	if s.phase == open && len(s.out) > 0 && s.credit() == 0 && !s.asked {
		s.asked = true
		s.needs |= needCredit
	}
	if s.queued || !s.hasPacket() {
		return
	}
	s.queued = true
	s.prev = t.last
	if t.last == nil {
		t.first = s
	} else {
		t.last.next = s
	}
	t.last = s
}

// unready removes s from the send queue.
func (t *table) unready(s *stream) {
	if !s.queued {
		return
	}
	if s.prev == nil {
		t.first = s.next
	} else {
		s.prev.next = s.next
	}
	if s.next == nil {
		t.last = s.prev
	} else {
		s.next.prev = s.prev
	}
	s.queued = false
	s.prev = nil
	s.next = nil
}

// hasPacket reports whether next would return a packet.
func (t *table) hasPacket() bool {
	for t.first != nil && !t.first.hasPacket() {
		t.unready(t.first)
	}
	return t.first != nil || len(t.resets) > 0
}

// next stores the header of the next packet for the guest in h, and returns at most room bytes of payload. room
// must be at least 1. The payload points into a Write's buffer, so the caller must copy it before that Write can
// return. s is the packet's stream, or nil. ok is false if there is nothing to send.
func (t *table) next(room int, h *header) (payload []byte, s *stream, ok bool) {
	if !t.hasPacket() {
		return nil, nil, false
	}
	t.count.sent++
	if len(t.resets) > 0 {
		*h = t.resets[0]
		t.resets = t.resets[:copy(t.resets, t.resets[1:])]
		return nil, nil, true
	}
	s = t.first
	t.unready(s)
	*h = header{srcCID: vsockaddr.HostCID, dstCID: t.cid, srcPort: s.local, dstPort: s.peer, kind: typeStream}
	payload = s.pick(h, room)
	t.count.bytesTo += uint64(len(payload))
	if h.op == opReset {
		t.remove(s)
	} else {
		t.ready(s)
	}
	return payload, s, true
}

// clear removes and returns all streams, after the guest has gone.
func (t *table) clear() (all []*stream) {
	for _, s := range t.streams {
		if s.phase < broken {
			s.err = unix.ECONNRESET
		}
		all = append(all, s)
		t.remove(s)
	}
	t.closing = nil
	t.resets = nil
	return all
}
