package limit

import (
	"testing"

	"sheaf/engine/aggregate"
	"sheaf/engine/limit/tablesize"
	"sheaf/tunnel"
)

// runningPeer returns a peer of a process budget whose epochs run, and why they ended.
func runningPeer(l *ProcessBudget) (*Budget, *[tunnel.NumClasses]error) {
	b, why := l.NewBudget(), new([tunnel.NumClasses]error)
	for class := range tunnel.NumClasses {
		b.Begin(class, func(err error) { why[class] = err })
	}
	return b, why
}

func TestBudgetIsOfBothLanes(t *testing.T) {
	b, why := runningPeer(&ProcessBudget{})
	b.Hold(0, aggregate.Memory{Received: tablesize.DefaultBudget - 1, Sent: 99})
	b.Hold(1, aggregate.Memory{Received: 1})
	if why[0] != nil || why[1] != nil {
		t.Errorf("at the budget: %v", why)
	}
	b.Hold(1, aggregate.Memory{Received: 2})
	if why[0] != errBudget || why[1] != errBudget || b.sum().Ended != 2 {
		t.Errorf("past it: %v, %+v", why, b.sum())
	}
}

func TestAnotherBudgetBeginsNewEpochs(t *testing.T) {
	b, why := runningPeer(&ProcessBudget{})
	b.SetSize(tablesize.DefaultBudget, Sizes{})
	if why[0] != nil {
		t.Errorf("the same: %v", why)
	}
	b.SetSize(112<<20, Sizes{})
	if l := b.Limits(tunnel.ClassMessages); why[0] != errNewBudget || l.Flows != 1<<15 {
		t.Errorf("another: %v, %+v", why, l)
	}
}

// Whoever passes the limit of the process, the largest peer's epochs end, and no other's while
// those do. Peers that are gone leave nothing.
func TestLargestPeerEndsFirst(t *testing.T) {
	l := &ProcessBudget{limit: 400}
	small, whySmall := runningPeer(l)
	middle, whyMiddle := runningPeer(l)
	large, whyLarge := runningPeer(l)
	large.Hold(0, aggregate.Memory{Received: 80})
	large.Hold(1, aggregate.Memory{Sent: 80})
	middle.Hold(0, aggregate.Memory{Received: 100})
	small.Hold(0, aggregate.Memory{Received: 40})
	if whyLarge[0] != nil {
		t.Errorf("at the limit: %v", whyLarge)
	}
	small.Hold(0, aggregate.Memory{Received: 41})
	large.Hold(0, aggregate.Memory{Received: 200})
	if whyLarge[0] != errLargest || whyLarge[1] != errLargest || whyMiddle[0] != nil || whySmall[0] != nil {
		t.Errorf("past it: %v, %v, %v", whySmall, whyMiddle, whyLarge)
	}
	for _, b := range []*Budget{small, middle, large} {
		b.Finish(0, aggregate.Memory{Received: 5})
		b.Finish(1, aggregate.Memory{})
	}
	if l.held != 0 || len(l.running) != 0 || l.peak != 301 {
		t.Errorf("%+v is left", l)
	}
}

func TestSizesComeOutOfTheBudget(t *testing.T) {
	b, why := runningPeer(&ProcessBudget{})
	b.SetSize(0, Sizes{Model: -1, History: 16 << 20})
	want := tablesize.Limits(tablesize.DefaultBudget-32<<20, tunnel.ClassBulk)
	want.Model, want.History = 0, 16<<20
	if got := b.Limits(tunnel.ClassBulk); why[0] != errNewBudget || got != want {
		t.Errorf("got %+v after %v, want %+v", got, why, want)
	}
}
