//go:build linux && !slim

package vsock

import "sync"

// window is the size of a stream's receive buffer. A stream gets only smallWindow if more than half of the guest's
// memory budget is in use when it opens. Both are powers of two. They can be small because the round trip to a
// guest is only a few scheduling delays, in which pub-sub messages do not fill them. The driver splits larger
// writes.
const (
	window      = 16 << 10
	smallWindow = 4 << 10
)

var (
	windows      = sync.Pool{New: func() any { return new([window]byte) }}
	smallWindows = sync.Pool{New: func() any { return new([smallWindow]byte) }}
)

// A buffer is a ring buffer of size bytes, where size is window or smallWindow. It holds memory only while it is
// not empty.
type buffer struct {
	size     int
	ring     []byte
	start, n int
}

// write appends b. The caller must ensure that it fits.
func (q *buffer) write(b []byte) {
	switch {
	case len(b) == 0:
		return
	case q.ring != nil:
	case q.size == window:
		q.ring = windows.Get().(*[window]byte)[:]
	default:
		q.ring = smallWindows.Get().(*[smallWindow]byte)[:]
	}
	k := copy(q.ring[(q.start+q.n)%q.size:], b)
	copy(q.ring, b[k:])
	q.n += len(b)
}

// read moves up to len(b) bytes into b.
func (q *buffer) read(b []byte) (n int) {
	if q.n == 0 {
		return 0
	}
	b = b[:min(len(b), q.n)]
	n = copy(b, q.ring[q.start:])
	n += copy(b[n:], q.ring)
	q.start = (q.start + n) % q.size
	q.n -= n
	if q.n == 0 {
		q.release()
	}
	return n
}

// release discards the contents and returns the memory to its pool.
func (q *buffer) release() {
	switch len(q.ring) {
	case window:
		windows.Put((*[window]byte)(q.ring))
	case smallWindow:
		smallWindows.Put((*[smallWindow]byte)(q.ring))
	}
	*q = buffer{size: q.size}
}
