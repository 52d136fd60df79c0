package relay

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/netstack/internal/budget"
)

// maxDiscarded bounds the bytes that are read and dropped for an end that has broken. It covers what the stacks on
// the way can have acknowledged. Beyond it, the other host is still sending, and its bytes may cost money.
const maxDiscarded = 2 << 20

// An End is one of the two connections that [Group.Splice] joins.
type End interface {
	// Receive waits for bytes and returns them in a chunk, which the caller must return to the
	// budget. The error is io.EOF after a half-close. Any other error means that the connection broke.
	Receive(*budget.Budget) (*budget.Chunk, int, error)

	// backlog returns what a host's socket has yet to deliver. It is zero for any other end.
	backlog() Backlog

	Flusher
	Sender
}

// A direction is one half of a splice.
type direction struct {
	relay    *Relay
	dst, src End
	memory   *budget.Budget
	outcome  outcome // The relay's lock guards outcome.
	// moved gets a token for each chunk that dst has taken.
	moved chan struct{}
	// sent counts the bytes of those chunks.
	sent atomic.Int64
	// ended is closed once nothing more will be sent to dst.
	ended chan struct{}
}

func newDirection(r *Relay, dst, src End, memory *budget.Budget) *direction {
	return &direction{
		relay: r, dst: dst, src: src, memory: memory, moved: make(chan struct{}, 1), ended: make(chan struct{}),
	}
}

// run copies the direction's bytes, and passes on how they end.
func (d *direction) run(reverse *direction) {
	readErr, writeErr := d.copy()
	close(d.ended)
	switch released := d.relay.noteEnd(d, readErr, writeErr); {
	case released != nil:
		<-released
		d.reset()
	case readErr != nil:
		d.dst.Flush()
		d.reset()
	case writeErr != nil:
		d.resetAfter(reverse)
	}
}

// copy returns once src has half-closed and dst has been told, or either has failed.
func (d *direction) copy() (readErr, writeErr error) {
	for {
		c, n, err := d.src.Receive(d.memory)
		if errors.Is(err, io.EOF) {
			return nil, d.dst.CloseWrite()
		}
		if err != nil {
			return err, nil
		}
		err = d.dst.Send(c.Bytes[:n])
		d.memory.Put(c)
		if err != nil {
			return nil, err
		}
		d.sent.Add(int64(n))
		select {
		case d.moved <- struct{}{}:
		default:
		}
	}
}

func (d *direction) hasEnded() bool {
	select {
	case <-d.ended:
		return true
	default:
		return false
	}
}

func (d *direction) reset() {
	d.dst.Reset()
	d.src.Reset()
}

// resetAfter follows a failed write. The broken end may still hold bytes that have been acknowledged to its host, so
// the reset waits until the reverse direction has delivered them.
func (d *direction) resetAfter(reverse *direction) {
	overflow := make(chan struct{})
	var discarding sync.WaitGroup
	discarding.Go(func() { d.discard(overflow) })
	if reverse.awaitEnd(overflow) {
		d.src.Flush()
	}
	d.reset()
	discarding.Wait()
}

// discard drops the bytes of src, whose host might not read while its own write is blocked. It closes overflow if it
// stops at maxDiscarded.
func (d *direction) discard(overflow chan<- struct{}) {
	for total := 0; total < maxDiscarded; {
		c, n, err := d.src.Receive(d.memory)
		if err != nil {
			return
		}
		d.memory.Put(c)
		total += n
	}
	close(overflow)
}

// awaitEnd waits until the direction has ended. After an overflow, the receiver may be waiting for the relay itself,
// so awaitEnd then reports false as soon as the bytes have stalled.
func (d *direction) awaitEnd(overflow <-chan struct{}) bool {
	select {
	case <-d.ended:
		return true
	case <-overflow:
	}
	for {
		select {
		case <-d.ended:
			return true
		case <-d.moved:
		case <-time.After(stallTimeout):
			return false
		}
	}
}
