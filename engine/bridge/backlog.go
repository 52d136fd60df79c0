package bridge

import (
	"io"
	"sync"
)

const (
	// maxBacklog exceeds the size of the full queue that sheaf bridge configures, encoded as packets. At this size, the
	// relay stops reading from the site.
	maxBacklog = 32 << 20
	// maxUnqueued is the corresponding limit for messages at QoS 0. mosquitto's queue does not limit those messages,
	// and a router has little memory.
	maxUnqueued = 2 << 20
	chunkSize   = 32 << 10
)

// A backlog is a pipe with a large buffer. mosquitto 2.0.12 and earlier write their whole queue to the
// connection at once. The relay takes those messages into the backlog, so that the acknowledgements of commands
// do not wait behind them. The messages only move from mosquitto's send buffer, and stay in its queue until
// the central broker has answered.
type backlog struct {
	mu      sync.Mutex
	changed sync.Cond
	chunks  [][]byte
	size    int
	// unqueued is the size of the messages at QoS 0.
	unqueued int
	isClosed bool
}

func newBacklog() *backlog {
	b := new(backlog)
	b.changed.L = &b.mu
	return b
}

// Write waits while the backlog is full.
func (b *backlog) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.size >= maxBacklog && !b.isClosed {
		b.changed.Wait()
	}
	if b.isClosed {
		return 0, io.ErrClosedPipe
	}
	if n := len(b.chunks); n == 0 || len(b.chunks[n-1]) >= chunkSize {
		b.chunks = append(b.chunks, nil)
	}
	last := &b.chunks[len(b.chunks)-1]
	*last = append(*last, p...)
	b.size += len(p)
	b.changed.Broadcast()
	return len(p), nil
}

// Read waits while the backlog is empty. It returns what was written before close, and then io.EOF.
func (b *backlog) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.size == 0 && !b.isClosed {
		b.changed.Wait()
	}
	if b.size == 0 {
		return 0, io.EOF
	}
	n := copy(p, b.chunks[0])
	b.size -= n
	b.chunks[0] = b.chunks[0][n:]
	if len(b.chunks[0]) == 0 {
		b.chunks[0] = nil
		b.chunks = b.chunks[1:]
	}
	b.changed.Broadcast()
	return n, nil
}

// admit waits until there is room for a message at QoS 0, and counts its size until release is called. The caller must
// first flush all earlier packets to the backlog.
func (b *backlog) admit(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.unqueued >= maxUnqueued && !b.isClosed {
		b.changed.Wait()
	}
	b.unqueued += size
}

func (b *backlog) release(size int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unqueued -= size
	b.changed.Broadcast()
}

func (b *backlog) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.isClosed = true
	b.changed.Broadcast()
}

func (b *backlog) isFull() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.size >= maxBacklog-chunkSize || b.unqueued >= maxUnqueued
}
