package stack

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestWritersWaitAtTheSegmentLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newSegmentLimit(10)
		cancel := make(chan struct{})
		var admitted, cancelled atomic.Int64
		for range 5 {
			go func() {
				if l.acquire(10, cancel) {
					admitted.Add(1)
				} else {
					cancelled.Add(1)
				}
			}()
			synctest.Wait()
		}

		for i, step := range []struct{ release, admitted int }{{0, 1}, {1, 2}, {9, 2}, {1, 3}} {
			l.release(step.release)
			synctest.Wait()
			if got := admitted.Load(); got != int64(step.admitted) {
				t.Errorf("after step %d, %d writers have been admitted, want %d", i, got, step.admitted)
			}
		}

		close(cancel)
		synctest.Wait()
		if got := cancelled.Load(); got != 2 {
			t.Errorf("%d writers have been cancelled, want 2", got)
		}
	})
}
