package engine

import (
	"fmt"
	"log/slog"
	"time"
)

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
