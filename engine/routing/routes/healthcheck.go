package routes

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync"
	"time"
)

// healthThreshold is how many checks in a row must contradict the verdict to change it.
const healthThreshold = 3

// A healthCheck opens and closes a TCP connection to each of its targets. It passes if all accept.
type healthCheck struct {
	Targets           []string
	Interval, Timeout time.Duration
	Dial              func(ctx context.Context, address string) (io.Closer, error)
}

// Run repeats the check until ctx ends. It reports the first result and each change of the verdict,
// where nil means healthy. While the verdict is in doubt, it checks twice as often.
func (c *healthCheck) Run(ctx context.Context, report func(error)) {
	healthy := false
	contrary := 0
	for first := true; ; first = false {
		began := time.Now()
		pause := c.Interval
		switch err := c.once(ctx); {
		case ctx.Err() != nil:
			return
		case !first && healthy == (err == nil):
			contrary = 0
		case first || contrary+1 == healthThreshold:
			healthy = err == nil
			contrary = 0
			report(err)
		default:
			contrary++
			pause /= 2
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(pause - time.Since(began)):
		}
	}
}

func (c *healthCheck) once(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	errs := make([]error, len(c.Targets))
	var dials sync.WaitGroup
	for i, target := range c.Targets {
		dials.Go(func() {
			conn, err := c.Dial(ctx, target)
			if err != nil {
				errs[i] = fmt.Errorf("cannot connect to %s: %w", target, err)
				return
			}
			_ = conn.Close()
		})
	}
	dials.Wait()
	return cmp.Or(errs...)
}
