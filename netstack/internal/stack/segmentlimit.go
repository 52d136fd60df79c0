package stack

import "sync/atomic"

// A segmentLimit counts the unread segments of an endpoint's super-segments, and makes their writers wait at a limit.
// The queue's capacity alone would let a small message wait behind megabytes. Each writer can exceed the limit by one
// super-segment.
type segmentLimit struct {
	limit    int64
	count    atomic.Int64
	released chan struct{} // released has capacity 1, and gets a token whenever segments have made room.
}

func newSegmentLimit(limit int) *segmentLimit {
	return &segmentLimit{limit: int64(limit), released: make(chan struct{}, 1)}
}

// acquire waits until the count is below the limit, and adds n. It reports false if cancel is closed first.
// A release wakes only one writer. The release of that writer's segments wakes the next.
func (l *segmentLimit) acquire(n int, cancel <-chan struct{}) bool {
	for l.count.Load() >= l.limit {
		select {
		case <-l.released:
		case <-cancel:
			return false
		}
	}
	l.count.Add(int64(n))
	return true
}

// release subtracts n from the count.
func (l *segmentLimit) release(n int) {
	if l.count.Add(-int64(n)) >= l.limit {
		return
	}
	select {
	case l.released <- struct{}{}:
	default:
	}
}
