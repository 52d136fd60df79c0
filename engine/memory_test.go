package engine

import (
	"errors"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/aggregate/codec"
	"sheaf/engine/internal/config"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

// The most that frames within the limits can make a gateway hold is within the budget that the
// limits are of, whichever that is: so no peer that keeps them has an epoch ended for it.
func TestLimitsFitTheBudget(t *testing.T) {
	budgets := []int64{defaultBudget, math.MaxInt64}
	for b := int64(config.MinMemory); b < 1<<34; b += b / 16 {
		budgets = append(budgets, b)
	}
	for _, budget := range budgets {
		most := int64(aggregate.MostSealed(Limits(budget, tunnel.ClassMessages)))
		for class := range tunnel.NumClasses {
			l := Limits(budget, class)
			if err := l.Check(); err != nil {
				t.Fatal(err)
			}
			most += int64(aggregate.MostReceived(l) + int(l.Flows)*streamBytes + codec.MostHeld[byte](wire.MaxFrame+3<<16))
		}
		if most > budget {
			t.Errorf("%d bytes under a budget of %d", most, budget)
		} else if budget == defaultBudget {
			t.Logf("%.1f MiB at most by default", float64(most)/(1<<20))
		}
	}
}

// runningPeer returns a peer of a ledger whose epochs run, and why they ended.
func runningPeer(l *ledger) (*budget, *[tunnel.NumClasses]error) {
	b, why := &budget{ledger: l}, new([tunnel.NumClasses]error)
	for class := range tunnel.NumClasses {
		b.begin(class, func(err error) { why[class] = err })
	}
	return b, why
}

func TestBudgetIsOfBothLanes(t *testing.T) {
	b, why := runningPeer(&ledger{})
	b.hold(0, aggregate.Memory{Received: defaultBudget - 1, Sent: 99})
	if b.hold(1, aggregate.Memory{Received: 1}); why[0] != nil || why[1] != nil {
		t.Errorf("at the budget: %v", why)
	}
	if b.hold(1, aggregate.Memory{Received: 2}); why[0] != errBudget || why[1] != errBudget || b.sum().Ended != 2 {
		t.Errorf("past it: %v, %+v", why, b.sum())
	}
}

func TestAnotherBudgetBeginsNewEpochs(t *testing.T) {
	b, why := runningPeer(&ledger{})
	if b.set(defaultBudget); why[0] != nil {
		t.Errorf("the same: %v", why)
	}
	b.set(112 << 20)
	if l := (&laneRunner{budget: b, class: tunnel.ClassMessages}).propose(); why[0] != errNewBudget || l.Flows != 1<<15 {
		t.Errorf("another: %v, %+v", why, l)
	}
}

// Whoever passes the limit of the process, the largest peer's epochs end, and no other's while
// those do. Peers that are gone leave nothing.
func TestLargestPeerEndsFirst(t *testing.T) {
	l := &ledger{limit: 400}
	small, whySmall := runningPeer(l)
	middle, whyMiddle := runningPeer(l)
	large, whyLarge := runningPeer(l)
	large.hold(0, aggregate.Memory{Received: 80})
	large.hold(1, aggregate.Memory{Sent: 80})
	middle.hold(0, aggregate.Memory{Received: 100})
	if small.hold(0, aggregate.Memory{Received: 40}); whyLarge[0] != nil {
		t.Errorf("at the limit: %v", whyLarge)
	}
	small.hold(0, aggregate.Memory{Received: 41})
	large.hold(0, aggregate.Memory{Received: 200})
	if whyLarge[0] != errLargest || whyLarge[1] != errLargest || whyMiddle[0] != nil || whySmall[0] != nil {
		t.Errorf("past it: %v, %v, %v", whySmall, whyMiddle, whyLarge)
	}
	for _, b := range []*budget{small, middle, large} {
		b.finish(0, aggregate.Memory{Received: 5})
		b.finish(1, aggregate.Memory{})
	}
	if l.held != 0 || len(l.running) != 0 || l.peak != 301 {
		t.Errorf("%+v is left", l)
	}
}

// A lane tells what it holds, ends its epoch when it is the largest, and goes on with the next.
func TestEpochEndsForMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := &ledger{limit: 8 << 20}
		b := newBenchWith(t, func(i int, l *laneRunner) {
			if i == 0 {
				l.budget.ledger = all
			}
		}, wirePair(time.Millisecond, 1<<16))
		defer b.stop()
		time.Sleep(time.Second)
		l := b.ends[0]
		for range 5 {
			other, _ := runningPeer(all)
			other.hold(0, aggregate.Memory{Received: 1 << 20})
			defer other.finish(0, aggregate.Memory{})
		}
		time.Sleep(time.Second)
		if s := all.status(l.budget); !errors.Is(l.health.last(), errLargest) || s.Ended != 1 || s.Received+s.Sent != 0 {
			t.Fatalf("%+v, %v", s, l.health.last())
		}
		all.mu.Lock()
		all.limit = 0
		all.mu.Unlock()
		for i, w := range wirePair(time.Millisecond, 1<<16) {
			b.next[i] <- w
		}
		b.send(1, "again")
		if time.Sleep(time.Second); len(b.received(0)) != 1 {
			t.Error("the lane does not go on")
		}
	})
}
