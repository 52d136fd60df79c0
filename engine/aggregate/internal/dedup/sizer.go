package dedup

import "time"

const (
	// minBulk is the shortest body that may be part of a file.
	minBulk = 256
	// bulkRate is the rate of such bodies, in bytes per second, above which they count as a
	// transfer. It is 2 kbit/s, so that a download qualifies on the slowest links.
	bulkRate = 256
)

// A Sizer decides how large a writer lets its History grow. Light traffic would eventually
// fill any history and gain little from it, so the history grows only for transfers.
// The zero value is ready to use.
type Sizer struct {
	backlog time.Duration // backlog is how long the recent bodies would take at bulkRate.
	last    time.Duration
	target  int
}

// Target records that h is about to store n bytes, and returns the size for [History.Store].
func (s *Sizer) Target(h *History, now time.Duration, n int) int {
	const perByte = time.Second / bulkRate
	if n < minBulk {
		return s.target
	}
	s.backlog = min(max(s.backlog-(now-s.last), 0)+time.Duration(n)*perByte, baseSize*perByte)
	s.last = now
	// A transfer is recognised before its start is evicted. The target leaves as much room
	// again, so that the messages that follow do not evict it immediately.
	if s.backlog > baseSize/2*perByte {
		s.target = 2 * (h.capacity() + n)
	}
	return s.target
}
