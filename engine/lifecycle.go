package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A lifeCycle records which of Run and Close have been called.
type lifeCycle struct {
	hasRun, isClosed atomic.Bool
	// closeMu serialises calls to Close.
	closeMu sync.Mutex
}

// An orderError says that Run and Close were called in the wrong order. It matches [os.ErrClosed].
type orderError string

func (e orderError) Error() string { return string(e) }
func (e orderError) Unwrap() error { return os.ErrClosed }

const (
	errRunAfterClose   orderError = "engine: Run was called after Close; create a new gateway"
	errSecondRun       orderError = "engine: Run was called twice, but a gateway runs only once; create a new one"
	errClosedDuringRun orderError = "engine: Close was called during Run; end Run's context first"
)

// begin returns why the gateway cannot run, or nil.
func (l *lifeCycle) begin() error {
	if l.isClosed.Load() {
		return errRunAfterClose
	}
	if l.hasRun.Swap(true) {
		return errSecondRun
	}
	return nil
}

// A group is a set of tasks that stop together.
type group struct {
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// newGroup returns a group whose tasks outlast the parent context.
func newGroup(parent context.Context) *group {
	ctx, cancel := context.WithCancel(context.WithoutCancel(parent))
	return &group{ctx: ctx, cancel: cancel}
}

// start runs each task in a goroutine of its own.
func (g *group) start(tasks ...func(context.Context)) {
	for _, task := range tasks {
		g.running.Go(func() { task(g.ctx) })
	}
}

// stop ends the tasks' context, and waits for them.
func (g *group) stop() {
	g.cancel()
	g.running.Wait()
}

// runAll runs the tasks concurrently, and waits for them.
func runAll(ctx context.Context, tasks ...func(context.Context)) {
	g := group{ctx: ctx}
	g.start(tasks...)
	g.running.Wait()
}

// A step of a stop may take stepTimeout. Once one has hung, the others may be waiting for the same thing, and get
// lateStepTimeout. That still covers the resets which precede the removal of a site's rules.
const stepTimeout, lateStepTimeout = 10 * time.Second, 2 * time.Second

// A shutdown runs the steps of a stop in order, and leaves behind any step that hangs. The later steps then still give
// the host back its routes and rules.
type shutdown struct {
	log *slog.Logger
	// err names the first step that has hung.
	err error
}

// step runs f, and reports whether it has returned in time.
func (s *shutdown) step(name string, f func()) bool { return s.stepWithin(name, stepTimeout, f) }

// stepWithin is like step with a timeout of its own.
func (s *shutdown) stepWithin(name string, timeout time.Duration, f func()) bool {
	if s.err != nil {
		timeout -= stepTimeout - lateStepTimeout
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
	s.log.Error("a step of the stop hangs, so the gateway goes on without it", "step", name, "after", timeout)
	if s.err == nil {
		s.err = fmt.Errorf("%s has not finished within %v", name, timeout)
	}
	return false
}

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
