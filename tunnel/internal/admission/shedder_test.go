package admission

import (
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestShedderKeepsOnlyItsReserveUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewShedder()
		want := func(queueDelay time.Duration, want int) {
			t.Helper()
			allowed := 0
			for range 1000 {
				if s.Allow(queueDelay) {
					allowed++
				}
			}
			if allowed != want {
				t.Errorf("%d handshakes at a delay of %v, want %d", allowed, queueDelay, want)
			}
		}
		want(maxQueueDelay, 1000)
		want(maxQueueDelay+1, reserveBurst)
		want(maxQueueDelay, 1000)
		time.Sleep(time.Second)
		want(time.Minute, reserveRate)
	})
}

// The bound holds on any machine, because a slower one only makes the wait longer.
func TestQueueDelayIncludesWaitingGoroutines(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const work = time.Millisecond
	var waiting sync.WaitGroup
	defer waiting.Wait()
	stop := make(chan struct{})
	defer close(stop)
	for range 4 {
		waiting.Go(func() {
			for {
				for began := time.Now(); time.Since(began) < work; {
				}
				select {
				case <-stop:
					return
				default:
					runtime.Gosched()
				}
			}
		})
	}
	var total time.Duration
	for range 10 {
		total += QueueDelay()
	}
	if total < work {
		t.Errorf("ten waits behind busy goroutines took %v", total)
	}
}
