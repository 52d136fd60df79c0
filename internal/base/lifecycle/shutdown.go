package lifecycle

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"time"
)

// A step of a stop may take StepTimeout. Once one has hung, the others may be waiting for the same thing, and get
// lateStepTimeout. That still covers the resets which precede the removal of a site's rules.
const (
	StepTimeout     = 10 * time.Second
	lateStepTimeout = 2 * time.Second
)

// A Shutdown runs the steps of a stop in order, and leaves behind any step that hangs. The later steps then still give
// the host back its routes and rules.
type Shutdown struct {
	Log *slog.Logger
	// Err names the first step that has hung.
	Err error
}

// Step runs f, and reports whether it has returned in time.
func (s *Shutdown) Step(name string, f func()) bool { return s.StepWithin(name, StepTimeout, f) }

// StepWithin is like Step with a timeout of its own.
func (s *Shutdown) StepWithin(name string, timeout time.Duration, f func()) bool {
	if s.Err != nil {
		timeout -= StepTimeout - lateStepTimeout
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
		return true
	case <-time.After(timeout):
	}
	s.Log.Error("a step of the stop hangs, so the gateway goes on without it", "step", name, "after", timeout)
	if s.Err == nil {
		s.Err = fmt.Errorf("%s has not finished within %v", name, timeout)
	}
	return false
}

// Closers is a stack of functions that release resources.
type Closers []func() error

// Push adds a function, which will be called before those that are already there.
func (c *Closers) Push(f func() error) { *c = append(*c, f) }

// Close calls the functions in reverse order and empties the stack.
func (c *Closers) Close(stop *Shutdown) (all error) {
	for _, f := range slices.Backward(*c) {
		var err error
		isDone := stop.Step("releasing a resource", func() { err = f() })
		if isDone && !IsClosed(err) {
			all = errors.Join(all, err)
		}
	}
	*c = nil
	return all
}

// IsClosed reports whether err only says that something was already closed.
func IsClosed(err error) bool {
	return errors.Is(err, net.ErrClosed) || errors.Is(err, os.ErrClosed)
}
