//go:build linux && !slim

package vsock

import (
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A phase is a stream's connection state.
type phase uint8

const (
	offered    phase = iota // the guest has sent a request, which awaits admit or refuse
	connecting              // the host's request is queued or awaits the guest's response
	open
	closing // the host has shut down both directions, and awaits the guest's reset
	broken  // a reset is waiting to be sent
	gone    // no longer in the table
)

// A need is a set of control packets that a stream has yet to send.
type need uint8

const (
	needRequest need = 1 << iota
	needResponse
	needShutdown
	needCredit // a credit request
	needUpdate // a credit update
)

// A stream is the host's state of one vsock connection.
type stream struct {
	local, peer uint32 // the host's and the guest's port
	inbound     bool   // whether the guest opened the stream
	phase       phase
	held        bool  // whether a conn still refers to the stream and may read from it
	err         error // set once broken or gone; Write returns it at once, and Read after the buffered data

	in        buffer
	received  uint32 // bytes received; all byte counts are modulo 2^32
	forwarded uint32 // bytes consumed by Read or discarded
	reported  uint32 // the value of forwarded that was last sent to the guest

	out           []byte // the unsent rest of the current Write, borrowed; at most maxWrite bytes
	sent          uint32
	peerAlloc     uint32
	peerForwarded uint32
	asked         bool // whether a credit request has been made since credit ran out

	ends     uint32 // the host's shutdown flags, noReceive and noSend
	peerEnds uint32 // the guest's shutdown flags
	needs    need

	queued     bool // whether the stream is in the table's send queue
	prev, next *stream
	deadline   time.Time // when phase closing times out

	changed sync.Cond // wakes the stream's conn; the table itself does not use it
}

// credit returns how many more bytes the guest can accept. It is 0 if the guest has shrunk its buffer below the
// bytes in flight, or claims to have consumed bytes that were never sent.
func (s *stream) credit() uint32 {
	used := s.sent - s.peerForwarded
	if used >= s.peerAlloc {
		return 0
	}
	return s.peerAlloc - used
}

// hasPacket reports whether the stream has a packet to send.
func (s *stream) hasPacket() bool {
	hasControl := s.phase == broken || (s.phase < broken && s.needs != 0)
	hasData := s.phase == open && len(s.out) > 0 && s.credit() > 0
	return hasControl || hasData
}

// read moves buffered data into b without blocking. It returns 0 and a nil error if there is none yet. After the
// last byte it returns io.EOF, or the error that broke the stream.
func (s *stream) read(b []byte) (n int, err error) {
	n = s.in.read(b)
	s.forwarded += uint32(n)
	// Send a credit update once half of the window has been freed, so that the guest gets it before it runs out.
	if s.phase == open && s.peerEnds&noSend == 0 && s.forwarded-s.reported >= uint32(s.in.size/2) {
		s.needs |= needUpdate
	}
	switch {
	case n > 0 || s.in.n > 0:
		return n, nil
	case s.peerEnds&noSend != 0:
		return 0, io.EOF
	case s.ends&noReceive != 0:
		return 0, net.ErrClosed
	}
	return 0, s.err
}

// readable reports whether read would return data or an error.
func (s *stream) readable() bool {
	return s.in.n > 0 || s.err != nil || s.peerEnds&noSend != 0 || s.ends&noReceive != 0
}

// writable returns nil if the stream accepts data, and otherwise the error for Write.
func (s *stream) writable() error {
	switch {
	case s.ends&noReceive != 0:
		return net.ErrClosed
	case s.ends&noSend != 0 || s.peerEnds&noReceive != 0:
		return unix.EPIPE
	}
	return s.err
}

// end shuts down the given directions on the host's side. It discards the unsent or unread data of those
// directions.
func (s *stream) end(ends uint32) {
	if s.ends|ends == s.ends {
		return
	}
	s.ends |= ends
	if ends&noSend != 0 {
		s.out = nil
	}
	if ends&noReceive != 0 {
		s.in.release()
		s.forwarded = s.received
	}
	if s.phase == open {
		s.needs |= needShutdown
	}
}

// pick builds the stream's next packet, and requires hasPacket to be true. It fills in h except for the addresses
// and type. It returns at most room bytes of payload, which point into the current Write's buffer.
func (s *stream) pick(h *header, room int) (payload []byte) {
	switch {
	case s.phase == broken:
		h.op = opReset
	case s.needs&needRequest != 0:
		h.op = opRequest
		s.needs = s.needs &^ needRequest
	case s.needs&needResponse != 0:
		h.op = opResponse
		s.needs = s.needs &^ needResponse
	case len(s.out) > 0 && s.credit() > 0:
		payload = s.out[:min(len(s.out), room)]
		if credit := s.credit(); uint32(len(payload)) > credit {
			payload = payload[:credit]
		}
		s.out = s.out[len(payload):]
		s.sent += uint32(len(payload))
		h.op = opData
	case s.needs&needShutdown != 0:
		h.op = opShutdown
		h.flags = s.ends
		s.needs = s.needs &^ needShutdown
	case s.needs&needCredit != 0:
		h.op = opCreditRequest
		s.needs = s.needs &^ needCredit
	default:
		h.op = opCreditUpdate
	}
	s.needs &^= needUpdate // Every header carries the credit fields.
	s.reported = s.forwarded
	h.length = uint32(len(payload))
	h.alloc = uint32(s.in.size)
	h.forwarded = s.forwarded
	return payload
}
