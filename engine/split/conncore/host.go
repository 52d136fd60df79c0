package conncore

import (
	"time"

	"sheaf/engine/split/stream"
)

const (
	// TCP keepalives pause while bytes are unacknowledged, and nothing reads from a host after its end of
	// file. In both states the host is checked at CheckInterval instead. It counts as dead after
	// DeadHostTime of retransmissions without any segment from it.
	CheckInterval = 15 * time.Second
	DeadHostTime  = 45 * time.Second
	// SilenceLimit ends those retransmissions earlier if the host was already silent before them. Otherwise bytes
	// for a host that has missed some keepalives would restart the wait.
	SilenceLimit = time.Minute
	// UnheardTime is longer than the first retransmissions on a local network take. It replaces
	// CheckInterval while a reset or another connection waits for the host.
	UnheardTime = time.Second
)

// A HostState is a reading of the TCP connection to the host.
type HostState struct {
	Unacknowledged int // Unacknowledged counts the bytes that were written and that the host has not acknowledged.
	// Retransmits is set while bytes are sent again after a timeout. A closed receive window does not set it.
	Retransmits bool
	Ended       bool
	// Segments counts the host's segments. It matters only while Retransmits is set.
	Segments uint64
	// Silence is the age of the last of them, or 0 if that is unknown. It matters only while Retransmits is set.
	Silence time.Duration
}

// A delivery is the state of the bytes that the host has last been given.
type delivery uint8

const (
	acknowledged delivery = iota
	writing               // The driver is writing them to the host's connection.
	written               // The host is not known to have acknowledged them.
)

// A host is what a connection knows about its local host as a receiver.
type host struct {
	HostState                 // HostState is the last reading.
	checkAt     time.Duration // checkAt is when the next reading is due, or Never.
	silence     stall         // silence runs while the host is sent retransmissions.
	keepaliveAt time.Duration // keepaliveAt is when it was last sent a TCP keepalive during those, or 0.
	sentReset   bool          // sentReset is set once a reset has been seen, which the TCP stack may find invalid.

	delivery delivery
	given    int64         // given counts the stream's bytes that Read has returned.
	givenAt  time.Duration // givenAt is when it last did, or 0.
}

func (h *host) give(now time.Duration, bytes int) {
	h.delivery = writing
	h.givenAt = now
	h.given += int64(bytes)
	h.checkBy(now + CheckInterval)
}

func (h *host) checkBy(at time.Duration) { h.checkAt = min(h.checkAt, at) }

func (h *host) record(now time.Duration, s HostState) {
	h.HostState = s
	h.checkAt = stream.Never
	if s.Unacknowledged > 0 || h.delivery == writing {
		h.checkBy(now + CheckInterval)
	}
	switch {
	case h.delivery == writing:
	case s.Unacknowledged > 0:
		h.delivery = written
	default:
		h.delivery = acknowledged
	}
}

// isSlow reports whether the driver has long been waiting for the host to take bytes.
func (h *host) isSlow(now time.Duration) bool {
	return h.delivery == writing && now-h.givenAt >= slowWrite
}

// isUnheard reports whether the host has not acknowledged bytes for so long that it has probably
// lost the connection. A host that is merely slow closes its window instead.
func (h *host) isUnheard(now time.Duration) bool {
	return h.Retransmits && now-h.givenAt >= UnheardTime
}

// checkSilence follows a reading that shows retransmissions, and reports whether the host counts as dead. One
// reading never suffices, because the host's answer may be waiting for a gateway that has been suspended.
// Only the host's own segments count, because its connection takes further bytes for it whether it lives or not.
func (h *host) checkSilence(now time.Duration) (isDead bool) {
	unanswered := h.silence.lasted(now, int64(h.Segments))
	if h.Silence != 0 { // Linux before 4.2 does not count the segments.
		unanswered = min(unanswered, h.Silence)
	}
	h.checkBy(now + max(SilenceLimit-h.Silence, UnheardTime))
	return unanswered >= DeadHostTime || (unanswered >= UnheardTime && h.Silence >= SilenceLimit)
}

// A stall measures how long a counter has not changed. Its zero value starts with the first reading.
type stall struct {
	count int64
	since time.Duration
}

// lasted takes a reading, and returns how long the counter has had that value.
func (s *stall) lasted(now time.Duration, count int64) time.Duration {
	if s.since == 0 || count != s.count {
		s.count = count
		s.since = now
	}
	return now - s.since
}
