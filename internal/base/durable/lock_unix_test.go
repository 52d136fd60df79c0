//go:build unix

package durable

import (
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestLockDir(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	synctest.Test(t, func(t *testing.T) {
		time.AfterFunc(time.Second-lockPoll/2, LockDir(t.Context(), path))
		for _, want := range []time.Duration{time.Second, maxLockWait} { // The first of these locks outlasts the second's wait.
			start := time.Now()
			defer LockDir(t.Context(), path)()
			if got := time.Since(start); got < want || got > want+lockPoll {
				t.Errorf("waited for %v, want %v", got, want)
			}
		}
	})
}
