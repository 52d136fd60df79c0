package relay

import (
	"errors"
	"io"
	"sync"

	"sheaf/netstack/internal/budget"
)

// An End is one of the two connections that [Splice] joins.
type End interface {
	// Receive waits for bytes and returns them in a chunk, which the caller must return to the
	// budget. The error is io.EOF after a half-close. Any other error means that the connection broke.
	Receive(*budget.Budget) (*budget.Chunk, int, error)

	// Flush waits until a Reset would discard none of the bytes that were sent, or until they have stopped moving.
	Flush()

	Sender
}

// Splice copies bytes between a and b until both have half-closed. If either breaks, both are
// reset, after the bytes that have been read from the broken one. It closes both before it returns.
func Splice(a, b End, memory *budget.Budget) {
	var back sync.WaitGroup
	back.Go(func() { copyOneWay(a, b, memory) })
	copyOneWay(b, a, memory)
	back.Wait()
	a.Close()
	b.Close()
}

func copyOneWay(dst, src End, memory *budget.Budget) {
	for {
		c, n, err := src.Receive(memory)
		switch {
		case err == nil:
			err = dst.Send(c.Bytes[:n])
			memory.Put(c)
		case !errors.Is(err, io.EOF):
			dst.Flush()
		case dst.CloseWrite() == nil:
			return
		}
		if err != nil {
			dst.Reset()
			src.Reset()
			return
		}
	}
}
