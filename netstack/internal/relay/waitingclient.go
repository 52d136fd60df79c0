package relay

import (
	"sync"
	"sync/atomic"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/netstack/internal/budget"
)

// A WaitingClient stops reading once it holds more than maxAhead bytes, or more than tightAhead while memory is tight.
// The smaller limit still covers a login or a TLS ClientHello.
const (
	maxAhead   = 256 << 10
	tightAhead = 4 << 10
)

// A WaitingClient is the [End] for a client that has been accepted before its server has answered.
//
// It reads ahead until the first Receive, because a close arrives behind the client's bytes. Reading shows the close on
// every system and for every kind of connection. Its owner must call Close, also after Reset.
type WaitingClient struct {
	End
	memory *budget.Budget
	done   chan struct{} // done is closed when reading ahead has stopped.
	// hasCaughtUp is set once the relay has passed on all but the last read's bytes.
	hasCaughtUp atomic.Bool

	mu sync.Mutex
	// ahead holds the bytes that have been read and not yet received. It is owned, and charged to memory.
	ahead     []byte
	isRelayed bool
	// err is how the client has ended its side, and closedAt is when.
	err      error
	closedAt time.Time
}

// NewWaitingClient takes over a client's end, and begins to read from it.
func NewWaitingClient(end End, memory *budget.Budget) *WaitingClient {
	c := &WaitingClient{End: end, memory: memory, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		for c.readAhead() {
		}
	}()
	return c
}

// readAhead reads once, and reports whether to continue.
func (c *WaitingClient) readAhead() bool {
	chunk, n, err := c.End.Receive(c.memory)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil {
		c.err = err
		c.closedAt = time.Now()
		return false
	}
	c.ahead = append(c.ahead, chunk.Bytes[:n]...)
	c.memory.Put(chunk)
	c.memory.Charge(int64(n))
	limit := maxAhead
	if c.memory.Tight() {
		limit = tightAhead
	}
	return !c.isRelayed && len(c.ahead) <= limit
}

// Done returns a channel that is closed when the client is no longer known to wait. It has then closed its side, or
// has sent so much that a close would not be seen.
func (c *WaitingClient) Done() <-chan struct{} { return c.done }

// ClosedAt returns when the client was seen to half-close, close or reset its connection.
func (c *WaitingClient) ClosedAt() (at time.Time, isClosed bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.closedAt, c.err != nil
}

// Receive implements [End].
func (c *WaitingClient) Receive(memory *budget.Budget) (*budget.Chunk, int, error) {
	if chunk, n := c.take(memory); n > 0 {
		return chunk, n, nil
	}
	c.hasCaughtUp.Store(true)
	<-c.done // A read cannot be cancelled, so the last one may still add bytes.
	if chunk, n := c.take(memory); n > 0 {
		return chunk, n, nil
	}
	if c.err != nil {
		return nil, 0, c.err
	}
	return c.End.Receive(memory)
}

// take makes the current read the last one, and returns the oldest of the bytes that were read ahead, if there are any.
func (c *WaitingClient) take(memory *budget.Budget) (*budget.Chunk, int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isRelayed = true
	if len(c.ahead) == 0 {
		c.ahead = nil
		return nil, 0
	}
	chunk := memory.Chunk()
	n := copy(chunk.Bytes, c.ahead)
	c.ahead = c.ahead[n:]
	c.memory.Charge(-int64(n))
	return chunk, n
}

// Parts implements [carryover.Saver]. Until the relay has caught up, a read that parks would not show that it is at rest.
func (c *WaitingClient) Parts() []carryover.Part {
	if !c.hasCaughtUp.Load() {
		return nil
	}
	return carryover.PartsOf(c.End)
}

// Close implements [End]. It discards the bytes that have not been received.
func (c *WaitingClient) Close() {
	c.End.Close()
	<-c.done
	c.memory.Charge(-int64(len(c.ahead)))
	c.ahead = nil
}
