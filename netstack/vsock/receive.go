//go:build linux && !slim

package vsock

import "golang.org/x/sys/unix"

// handle processes a packet for a stream that is neither broken nor gone.
func (t *table) handle(s *stream, h *header, payload []byte) {
	s.peerAlloc = h.alloc
	s.peerForwarded = h.forwarded
	if s.credit() > 0 {
		s.asked = false
	}
	switch h.op {
	case opResponse:
		if s.phase != connecting || s.needs&needRequest != 0 {
			t.violate(s)
			return
		}
		t.count.dials++
		s.phase = open
		if s.ends != 0 {
			s.needs |= needShutdown
		}
	case opReset:
		t.handleReset(s)
	case opShutdown:
		t.handleShutdown(s, h.flags)
	case opData:
		t.handleData(s, h, payload)
	case opCreditUpdate:
	case opCreditRequest:
		s.needs |= needUpdate
	default:
		t.violate(s)
	}
}

func (t *table) handleReset(s *stream) {
	switch s.phase {
	case connecting:
		s.err = unix.ECONNREFUSED
	case open:
		s.err = unix.ECONNRESET
	}
	t.remove(s)
}

func (t *table) handleShutdown(s *stream, flags uint32) {
	if s.phase == connecting {
		t.violate(s)
		return
	}
	s.peerEnds |= flags & noMore
	if s.peerEnds&noReceive != 0 {
		s.out = nil
	}
	if s.peerEnds == noMore {
		// The guest expects a reset to confirm its shutdown. This is a normal close, and buffered data can still
		// be read.
		t.abort(s, unix.EPIPE)
	}
}

func (t *table) handleData(s *stream, h *header, payload []byte) {
	switch {
	case s.phase == connecting ||
		s.peerEnds&noSend != 0 ||
		int64(h.length) > int64(s.in.size)-int64(s.received-s.forwarded):
		t.violate(s)
	case s.ends&noReceive != 0: // Discard data that crossed our shutdown in flight.
		s.received += h.length
		s.forwarded += h.length
	default:
		s.received += h.length
		t.count.bytesFrom += uint64(h.length)
		s.in.write(payload[:h.length])
	}
}

// violate resets a stream after a protocol error by the guest.
func (t *table) violate(s *stream) {
	t.count.violations++
	t.abort(s, unix.ECONNRESET)
}
