package stream

// A heldRange is a run of a stream's bytes that may wait for longer than a burst, which means that no host is in a
// hurry for them. Its bounds count like [Stream.Written].
type heldRange struct{ from, to int64 }

// hold records that the next n bytes to be written may wait for longer than a burst. If other bytes separate them from
// a run that is still unsent, they do not count as held, which can only cost a packet on the link.
func (h *sendHalf) hold(n int) {
	switch end := h.written + int64(n); {
	case h.held.to == h.written:
		h.held.to = end
	case h.held.to <= h.sentBytes():
		h.held = heldRange{h.written, end}
	}
}

// wereHeld reports whether a segment that has just been sent, with n bytes of payload, has only held bytes.
func (h *sendHalf) wereHeld(n int) bool {
	end := h.sentBytes()
	return n > 0 && h.held.from <= end-int64(n) && end <= h.held.to
}

// Held reports whether the streams' segments in the frame that is being filled have only bytes that may wait for longer
// than a burst. The lane may then make that frame larger. unsent is about how many written bytes still wait for a frame.
func (ss *Session) Held() (unsent int, onlyHeld bool) { return ss.timer.bytes, !ss.hasPrompt }
