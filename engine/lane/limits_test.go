package lane

import (
	"errors"
	"math"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec"
	"sheaf/engine/config"
	"sheaf/engine/lane/topics"
	"sheaf/engine/limit"
	"sheaf/engine/limit/tablesize"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// The most that frames within the limits can make a gateway hold is within the budget that the
// limits are of, whichever that is: so no peer that keeps them has an epoch ended for it.
func TestLimitsFitTheBudget(t *testing.T) {
	budgets := []int64{tablesize.DefaultBudget, math.MaxInt64}
	for b := int64(config.MinMemory); b < 1<<34; b += b / 16 {
		budgets = append(budgets, b)
	}
	for _, sizes := range []tablesize.Sizes{{}, {Model: wire.MinSize}, {History: wire.MaxSize}, {Model: wire.MaxSize}} {
		for _, budget := range budgets {
			budget += min(sizes.Reserved(), math.MaxInt64-budget)
			most := int64(aggregate.MostSealed(sizes.Limits(budget, tunnel.ClassMessages)))
			for class := range tunnel.NumClasses {
				l := sizes.Limits(budget, class)
				if err := l.Check(); err != nil {
					t.Fatal(err)
				}
				most += int64(aggregate.MostReceived(l) + int(l.Flows)*streamBytes + topics.MostHeld(int(l.Flows)) + codec.MostHeld[byte](wire.MaxFrame+3<<16))
			}
			if most > budget {
				t.Errorf("%d bytes under a budget of %d", most, budget)
			} else if budget == tablesize.DefaultBudget {
				t.Logf("%.1f MiB at most by default", float64(most)/(1<<20))
			}
		}
	}
}

// A lane tells what it holds, ends its epoch when it is the largest, and goes on with the next.
func TestEpochEndsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := new(limit.ProcessBudget)
		b := newBenchWith(t, func(i int, l *Lane) {
			if i == 0 {
				l.Budget = all.NewBudget()
			}
		}, wirePair(time.Millisecond, 1<<16))
		defer b.stop()
		time.Sleep(time.Second)
		l := b.ends[0]
		s := l.Budget.Status()
		held := s.Received + s.Sent
		all.SetLimit(4 * held)
		for range 5 {
			other := all.NewBudget()
			other.Begin(0, func(error) {})
			other.Hold(0, aggregate.Memory{Received: int(held / 2)})
			defer other.Finish(0, aggregate.Memory{})
		}
		time.Sleep(time.Second)
		if s := l.Budget.Status(); !errors.Is(l.health.LastError(), limit.ErrMemory) || s.Ended != 1 || s.Received+s.Sent != 0 {
			t.Fatalf("the budget is %+v and the lane's error %v, want ErrMemory, one epoch ended and no memory held", s, l.health.LastError())
		}
		all.SetLimit(0)
		for i, w := range wirePair(time.Millisecond, 1<<16) {
			b.next[i] <- w
		}
		b.send(1, "again")
		time.Sleep(time.Second)
		if len(b.received(0)) != 1 {
			t.Error("the lane does not go on")
		}
	})
}

// The time of a frame counts, and the next one waits and is not lost.
func TestFramesWaitForTheirShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBenchWith(t, func(i int, l *Lane) {
			if i == 1 { // each look at the clock takes 10 ms, which is a second's share
				l.Meter.SetRate(limit.Rate{CPU: 0.01, Burst: time.Second / 2})
				clock := l.Clock
				var looks atomic.Int64
				l.Clock = func() time.Duration { return clock() + time.Duration(looks.Add(1))*10*time.Millisecond }
			}
		}, wirePair(time.Millisecond, 1<<20))
		defer b.stop()
		for i, text := range []string{"one", "two"} {
			b.ends[0].Enqueue(b.clock(0), tcpSegment(uint32(3*i), text)) // A datagram's stamp would take a share too.
			time.Sleep(50 * time.Millisecond)
		}
		if got := b.received(1); len(got) != 1 {
			t.Errorf("at once: %q", got)
		}
		time.Sleep(time.Second)
		if got := b.received(1); len(got) != 2 {
			t.Errorf("in the end: %q", got)
		}
	})
}
