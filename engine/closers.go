package engine

import (
	"errors"
	"net"
	"os"
	"slices"
)

// closers is a stack of functions that release resources.
type closers []func() error

func (c *closers) push(f func() error) { *c = append(*c, f) }

// close calls the functions in reverse order and empties the stack.
func (c *closers) close(stop *shutdown) (all error) {
	for _, f := range slices.Backward(*c) {
		var err error
		isDone := stop.step("releasing a resource", func() { err = f() })
		if isDone && !isClosed(err) {
			all = errors.Join(all, err)
		}
	}
	*c = nil
	return all
}

// isClosed reports whether err only says that something was already closed.
func isClosed(err error) bool {
	return errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrClosed)
}
