package socket

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A floodedConn always has unread packets.
type floodedConn struct {
	UDPConn
	progress readerProgress
}

func (c *floodedConn) Backlog() <-chan struct{} {
	return c.progress.backlog(func() bool { return true })
}

func TestCatchUpWaitsForOnePassOfTheReader(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct{ lag, nextPass, cancel, want time.Duration }{
		"up to date":     {maxReaderLag, never, never, 0},
		"behind":         {maxReaderLag + 1, time.Second, never, time.Second},
		"at the bound":   {time.Minute, maxCatchUp - 1, never, maxCatchUp - 1},
		"past the bound": {time.Minute, maxCatchUp + 1, never, maxCatchUp},
		"cancelled":      {time.Minute, never, time.Second, time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			conn := new(floodedConn)
			conn.progress.endPass()
			time.Sleep(c.lag)
			defer time.AfterFunc(c.nextPass, conn.progress.endPass).Stop()
			ctx, cancel := context.WithTimeout(t.Context(), c.cancel)
			defer cancel()
			began := time.Now()
			NewUDP(conn, UDPConfig{}).CatchUp(ctx)
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: waited for %v, want %v", name, got, c.want)
			}
		})
	}
}

// A strugglingConn ends a pass every second, and is behind again at once.
type strugglingConn struct{ UDPConn }

func (strugglingConn) Backlog() <-chan struct{} {
	passDone := make(chan struct{})
	time.AfterFunc(time.Second, func() { close(passDone) })
	return passDone
}

func TestCatchUpIsBoundedOverAllPasses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		began := time.Now()
		NewUDP(strugglingConn{}, UDPConfig{}).CatchUp(ctx)
		if got := time.Since(began); got != maxCatchUp {
			t.Errorf("waited for %v, want %v", got, maxCatchUp)
		}
	})
}

func TestIdleReaderIsNotBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var progress readerProgress
		polls := 0
		hasUnread := func() bool {
			polls++
			return false
		}
		for range 4 {
			if progress.backlog(hasUnread) != nil {
				t.Error("an empty socket has a backlog")
			}
			time.Sleep(maxReaderLag)
		}
		if polls != 2 {
			t.Errorf("the socket was polled %d times, want 2", polls)
		}
	})
}
