package lifecycle

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestSignalsMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := make(chan struct{}, 1)
		Signal(c)
		Signal(c)
		if len(c) != 1 {
			t.Errorf("%d signals wait, want 1", len(c))
		}
	})
}

func TestSleepEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		first, second := Sleep(ctx, 2*time.Second), Sleep(ctx, 2*time.Second)
		if took := time.Since(began); !first || second || took != 3*time.Second {
			t.Errorf("got %v and %v after %v, want true and false after 3s", first, second, took)
		}
	})
}
