// Package recent tells how much counters have grown lately, so that a warning that rests on a counter goes when its
// cause goes.
//
// A gateway samples its counters into a [Window], and reports the growth as [Counts] beside the totals. Status and
// doctor read the growth with [Counts.Or].
//
// The package has no goroutine, clock or I/O.
package recent

import (
	"slices"
	"sync"
	"time"
)

const (
	// Period is how long growth is reported after it was sampled.
	Period = 5 * time.Minute
	// stepLength is the time whose growth expires together. It bounds the steps of a counter at six.
	stepLength = time.Minute
)

// A Window remembers the growth of some counters. Their names must come from a fixed set.
// The zero value is ready, and is safe for concurrent use.
type Window struct {
	mu       sync.Mutex
	counters []counter
}

type counter struct {
	name  string
	total uint64
	steps []step // steps is oldest first.
}

// A step is the growth that was sampled within one stepLength. The steps of all counters begin at the same times, so
// the growth of a counter never exceeds that of a counter that includes it.
type step struct {
	last   time.Duration // last is when the latest growth was sampled.
	growth uint64
}

// Sample records the totals that read returns, and returns the growth of each counter that it has ever been given.
// The growth is zero once a counter has stood still for [Period]. Until then, it covers up to a minute more than that.
//
// Sample must be called regularly, because growth dates from the call that finds it. Calls to read never overlap.
func (w *Window) Sample(now time.Duration, read func() Counts) Counts {
	w.mu.Lock()
	defer w.mu.Unlock()
	for name, total := range read() {
		w.counter(name).record(now, total)
	}

	growth := make(Counts, len(w.counters))
	for i := range w.counters {
		growth[w.counters[i].name] = w.counters[i].growth(now)
	}
	return growth
}

// counter returns the named counter, which it adds if necessary. The caller holds mu.
func (w *Window) counter(name string) *counter {
	i := slices.IndexFunc(w.counters, func(c counter) bool { return c.name == name })
	if i < 0 {
		i = len(w.counters)
		w.counters = append(w.counters, counter{name: name})
	}
	return &w.counters[i]
}

// record takes the current total. A total that has fallen is only the base for further growth.
func (c *counter) record(now time.Duration, total uint64) {
	growth := total - min(c.total, total)
	c.total = total
	if growth == 0 {
		return
	}

	if len(c.steps) == 0 || c.steps[len(c.steps)-1].last < now.Truncate(stepLength) {
		c.steps = append(c.steps, step{})
	}
	latest := &c.steps[len(c.steps)-1]
	latest.last = now
	latest.growth += growth
}

// growth drops the steps that have expired, and sums the others.
func (c *counter) growth(now time.Duration) (sum uint64) {
	c.steps = slices.DeleteFunc(c.steps, func(s step) bool { return now-s.last >= Period })
	for _, s := range c.steps {
		sum += s.growth
	}
	return sum
}
