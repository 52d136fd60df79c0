//go:build !slim

package firsthop

import "sync"

// These constants size a guest's transmit queue. Each frame is charged for its buffer, which is at least
// smallFrame bytes.
const (
	smallFrame = 2048 // bytes, enough for an Ethernet frame with the usual MTU
	// One sender may hold half of queueMemory. That is 2,048 frames, enough for a burst of one message to each of
	// as many connections.
	queueMemory = 8 << 20
	queueFrames = queueMemory / smallFrame // the most frames that can fit
)

// A frame is a queued Ethernet frame in a buffer that the Router owns.
type frame struct {
	buf  []byte // The queue charges for its capacity.
	from *share
}

// smallFrames pools frames of smallFrame bytes. Larger frames occur only with unusual MTUs, and are allocated each
// time.
var smallFrames = sync.Pool{New: func() any { return &frame{buf: make([]byte, 0, smallFrame)} }}

func newFrame(n int) *frame {
	if n > smallFrame {
		return &frame{buf: make([]byte, 0, n)}
	}
	return smallFrames.Get().(*frame)
}

func (f *frame) free() {
	if cap(f.buf) == smallFrame {
		f.buf = f.buf[:0]
		f.from = nil
		smallFrames.Put(f)
	}
}

// A share counts the bytes that one sender holds in a queue. A sender is Router.Write, another guest, or the
// router itself.
type share struct{ held int } // guarded by queue.mu

// A queue is a FIFO of frames for one guest. Senders never block. No sender may hold more memory than remains free
// (Choudhury and Hahne, Dynamic Queue Length Thresholds for Shared-Memory Packet Switches, 1998). One flooding
// sender thus gets half of the memory. While the guest keeps receiving, n of them get at most n/(n+1) together,
// which leaves room for a new sender.
type queue struct {
	mu      sync.Mutex
	filled  sync.Cond // wakes take; its lock is mu
	frames  [queueFrames]*frame
	head, n int
	free    int // bytes
	closed  bool
}

func newQueue() *queue {
	q := &queue{free: queueMemory}
	q.filled.L = &q.mu
	return q
}

// put queues a copy of head and payload as one frame, and reports whether there was room.
func (q *queue) put(head *[headLen]byte, payload []byte, from *share) bool {
	f := newFrame(headLen + len(payload))
	f.buf = append(append(f.buf, head[:]...), payload...)
	q.mu.Lock()
	defer q.mu.Unlock()
	cost := cap(f.buf)
	if q.closed || from.held+cost > q.free {
		f.free()
		return false
	}
	f.from = from
	from.held += cost
	q.free -= cost
	q.frames[(q.head+q.n)%queueFrames] = f
	q.n++
	if q.n == 1 {
		q.filled.Signal()
	}
	return true
}

// take waits for frames, and moves up to cap(dst) of them into dst. Their memory stays charged to the queue until
// release is called. take returns no frames once the queue is closed.
func (q *queue) take(dst []*frame) []*frame {
	q.mu.Lock()
	defer q.mu.Unlock()
	for q.n == 0 && !q.closed {
		q.filled.Wait()
	}
	if q.closed {
		return dst[:0]
	}
	dst = dst[:min(q.n, cap(dst))]
	for i := range dst {
		dst[i] = q.frames[q.head]
		q.frames[q.head] = nil
		q.head = (q.head + 1) % queueFrames
	}
	q.n -= len(dst)
	return dst
}

// release frees frames that take returned.
func (q *queue) release(frames []*frame) {
	q.mu.Lock()
	for _, f := range frames {
		f.from.held -= cap(f.buf)
		q.free += cap(f.buf)
	}
	q.mu.Unlock()
	for i, f := range frames {
		f.free()
		frames[i] = nil
	}
}

// close unblocks take and abandons the queued frames.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.filled.Broadcast()
}

func (q *queue) isClosed() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.closed
}
