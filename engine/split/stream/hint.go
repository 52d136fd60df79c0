package stream

import "time"

// A hintState holds a stream's two hints. A hint is a 16-bit value that one end sends to the other outside the byte
// stream, and package keepalive defines its meaning. Only the newest value counts, and the initial value is 0.
type hintState struct {
	own, peer uint16
	used      bool // used is set once own has been changed.
	owed      bool // owed is set while own has not been sent.
}

// SetHint changes this end's hint, which is added to the next frame.
func (s *Stream) SetHint(hint uint16) {
	if hint == s.hint.own || s.detached {
		return
	}
	s.hint.own = hint
	s.hint.used = true
	s.hint.owed = true
	s.session.enqueue(s)
}

// Hasten schedules a frame, as d says, if the hint has not been sent yet.
func (s *Stream) Hasten(now time.Duration, d Delivery) {
	if s.owesHint() {
		s.session.submit(now, s, 0, d)
	}
}

// Hint returns the other end's hint.
func (s *Stream) Hint() uint16 { return s.hint.peer }

func (s *Stream) owesHint() bool { return s.hint.owed && !s.out.rst && !s.detached }
