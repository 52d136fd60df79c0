package relay

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/netstack/internal/budget"
)

type fakeOrigin struct{ hasEnded bool }

func (o fakeOrigin) HasPeerEnded() bool { return o.hasEnded }

// The relay holds two chunks for the host, and the host's socket holds two more bytes. In each step the host takes one.
func TestDrainWaitsWhileTheBytesOfEndedConnectionsMove(t *testing.T) {
	const slow, stalled = drainStallTimeout - 2*drainPoll, drainStallTimeout + 2*drainPoll
	for name, c := range map[string]struct {
		origin            Origin
		step, limit, want time.Duration
	}{
		"a slow host":        {fakeOrigin{true}, slow, time.Minute, 4 * slow},
		"a stalled host":     {fakeOrigin{true}, stalled, time.Minute, drainStallTimeout},
		"the deadline":       {fakeOrigin{true}, slow, 3 * slow, 3 * slow},
		"an open connection": {fakeOrigin{false}, slow, time.Minute, 0},
		"no origin":          {nil, slow, time.Minute, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			g, host := &Group{Counters: new(Counters), Memory: budget.New(1<<30, 1<<20)}, newFakeEnd()
			defer g.Close()
			host.unacknowledged.Store(2)
			go g.Splice(newGoneEnd(io.EOF, "a", "b"), host, Label{Origin: c.origin})
			synctest.Wait()
			took, began := make(chan time.Duration), time.Now()
			go func() {
				Drain([]*Group{g}, began.Add(c.limit))
				took <- time.Since(began)
			}()
			for range 2 {
				time.Sleep(c.step)
				<-host.to
			}
			for range 2 {
				time.Sleep(c.step)
				host.unacknowledged.Add(-1)
			}
			if got := <-took; got < c.want || got > c.want+drainPoll {
				t.Errorf("%s: the drain took %v, want %v", name, got, c.want)
			}
		})
	}
}
