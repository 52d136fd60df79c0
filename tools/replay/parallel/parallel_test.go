package parallel

import (
	"errors"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestDoOverlapsJobsOnlyOnSeveralCores(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for cores, want := range map[int]time.Duration{1: 3 * time.Second, 2: time.Second} {
		runtime.GOMAXPROCS(cores)
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			Do(3, func(int) { time.Sleep(time.Second) })
			if got := time.Since(start); got != want {
				t.Errorf("%d cores took %v, want %v", cores, got, want)
			}
		})
	}
}

func TestDoPassesAPanicToItsCaller(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(2))
	defer func() {
		if got := recover(); got != "fault" {
			t.Errorf("recovered %v", got)
		}
	}()
	Do(2, func(int) { panic("fault") })
}

func TestBatchFlushesInOrderAtItsBounds(t *testing.T) {
	for size, steps := range map[int]int{0: maxSteps, maxBytes / 4: 4, maxBytes - 1: 2, maxBytes + 1: 1} {
		var taken [3][]int
		b := Batch{Models: len(taken)}
		for n := 1; n <= 2*steps; n++ {
			b.Add(size, func(model int) error {
				taken[model] = append(taken[model], n)
				return nil
			})
			for _, got := range taken {
				if len(got) != n-n%steps || !slices.IsSorted(got) {
					t.Fatalf("after %d steps of %d bytes, a model has taken %v", n, size, got)
				}
			}
		}
	}
}

func TestBatchStopsAtAnError(t *testing.T) {
	errs := []error{nil, errors.New("second"), errors.New("third")}
	b := Batch{Models: len(errs)}
	b.Add(0, func(model int) error { return errs[model] })

	var taken [3]int
	for range 2 {
		b.Add(0, func(model int) error {
			taken[model]++
			return nil
		})
		b.Flush()
	}
	if b.Err() != errs[1] || taken != [3]int{1, 0, 0} {
		t.Errorf("got the error %v, and %v further steps", b.Err(), taken)
	}
}
