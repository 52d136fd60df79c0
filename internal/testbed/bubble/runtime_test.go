//go:build bubble

package bubble

import (
	"strings"
	"sync"
	"testing"
	"time"
)

func TestChangedRuntimeIsReported(t *testing.T) {
	var shifted [numReasons]string
	copy(shifted[1:], waitReasonStrings[:])
	for _, c := range []struct {
		names [numReasons]string
		table string
	}{
		{[numReasons]string{}, "waitReasonStrings"},
		{shifted, "waitReasonStrings"},
		{waitReasonStrings, "isIdleInSynctest"},
	} {
		var isIdle [numReasons]bool
		err := markWorkersIdle(&c.names, &isIdle)
		if err == nil || !strings.Contains(err.Error(), c.table) || isIdle != [numReasons]bool{} {
			t.Errorf("after a change of %s, the error is %v and the table is %v", c.table, err, isIdle)
		}
	}
}

// With the race detector of Go 1.26, this test crashes unless it runs under tools/ci/racego.sh, as in `make race`.
func TestTimersExpireOnSeveralThreads(t *testing.T) {
	Test(t, func(t *testing.T) {
		start := time.Now()
		var receivers sync.WaitGroup
		for range 4 {
			receivers.Go(func() {
				timer := time.NewTimer(time.Hour)
				for range 100_000 {
					timer.Reset(0)
					<-timer.C
				}
			})
		}
		receivers.Wait()

		if waited := time.Since(start); waited != 0 {
			t.Errorf("the receivers waited %v for timers that had expired", waited)
		}
	})
}
