package stream

import "time"

// This file returns credit to the peer, and sizes a stream's window within the memory budget.

const (
	// slowHalfWindow is the time for half of a window from which a stream is slow, and loses nothing by creditWait.
	slowHalfWindow = time.Second
	// creditWait lets the other streams' hosts take what the same frame has brought them, so that one frame returns
	// the credit of all. Each stream would otherwise need a frame and an answer of its own.
	creditWait = time.Millisecond
)

// Consume removes the first n bytes that Peek returned, and returns their credit to the peer.
// Once a quarter of the window is used, the credit is added to the next frame. Once half is used, it causes a frame.
func (s *Stream) Consume(now time.Duration, n int) {
	h := &s.in
	h.data.discard(n)
	h.consumed += int64(n)
	s.noteMovement(now)
	if s.detached || h.fin || h.rst {
		return
	}
	switch left := h.limit - h.consumed; {
	case left <= h.window/2:
		credit := Delivery{Kind: Reply}
		if h.exhausted != 0 && now-h.exhausted >= slowHalfWindow {
			credit.Wait = creditWait
		}

		s.tuneWindow(now)
		h.owed = true
		s.session.submit(now, s, 0, credit)
	case left <= h.window*3/4:
		if h.consumed-h.tunedFrom >= h.window/2 { // Other frames have returned the credit in quarters.
			s.tuneWindow(now)
		}
		h.owed = true
		s.session.enqueue(s)
	}
}

// tuneWindow doubles the receive window if half of it was used up in less than two round trips, and halves it if that
// took much longer. It halves the window only if at most half of it is outstanding, so that no credit is revoked.
func (s *Stream) tuneWindow(now time.Duration) {
	const (
		minInterval  = 100 * time.Millisecond
		shrinkFactor = 32
	)
	h := &s.in
	if h.tunedAt == h.limit {
		return // The new limit has not been sent yet.
	}
	interval := max(2*s.session.rtt, minInterval)
	switch lasted := now - h.exhausted; {
	case h.exhausted == 0:
	case lasted < interval && h.window < MaxWindow && s.grow(h.window):
		h.window *= 2
	case lasted > shrinkFactor*interval && h.window > InitialWindow && h.limit-h.consumed <= h.window/2:
		h.window /= 2
		s.shrink(h.window)
	}
	h.exhausted = now
	h.tunedAt = h.limit
	h.tunedFrom = h.consumed
}

func (s *Stream) grow(n int64) bool {
	if !s.session.budget.grow(n) {
		return false
	}
	s.reserved += n
	return true
}

func (s *Stream) shrink(n int64) {
	s.session.budget.charge(-n)
	s.reserved -= n
}

// releaseMemory returns the stream's whole reservation to the budget. A refused stream has none.
func (s *Stream) releaseMemory() {
	if s.reserved > 0 {
		s.shrink(s.reserved - Cost)
		s.session.budget.leave()
		s.reserved = 0
	}
}
