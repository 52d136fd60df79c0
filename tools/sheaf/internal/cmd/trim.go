package cmd

import (
	"context"
	"runtime/debug"
	"time"
)

const (
	trimInterval = 5 * time.Second
	// trimAllocation is how much must have been allocated since the last trim for another to be worth a collection.
	// The growth of resident memory is no guide, because each collection shrinks stacks that soon grow again.
	trimAllocation = 4 << 20
	// A gateway that allocates more than busyAllocation in an interval would soon take the memory back.
	busyAllocation = 1 << 20
)

// A trimmer decides when a small gateway returns its unused memory to the system. The data path hardly allocates, so
// the garbage of a burst, such as the tables that a model has outgrown, would otherwise stay resident.
type trimmer struct {
	previous int64 // previous is the total of allocated bytes at the end of the last interval.
	trimmed  int64 // trimmed is that total at the last trim.
}

// endInterval takes the total of allocated bytes and the size of the live heap, and reports whether to trim now. A
// large heap is left to the pacer, because its collections take long.
func (t *trimmer) endInterval(allocated, live int64) (isDue bool) {
	isBusy := allocated-t.previous > busyAllocation
	t.previous = allocated
	if isBusy || live > smallHeap || allocated-t.trimmed < trimAllocation {
		return false
	}
	t.trimmed = allocated
	return true
}

// trimMemory runs a trimmer until ctx ends.
func trimMemory(ctx context.Context) {
	var t trimmer
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(trimInterval):
		}
		if t.endInterval(sumMetrics("/gc/heap/allocs:bytes"), sumMetrics("/gc/heap/live:bytes")) {
			debug.FreeOSMemory()
		}
	}
}
