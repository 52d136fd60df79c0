package engine

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"sheaf/engine/aggregate"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

const (
	defaultBudget = 64 << 20
	// fixedBudget is the part of a budget that no limit makes smaller: models, and buffers for
	// the longest frame and packet, of both lanes.
	fixedBudget = 16 << 20
)

// budgetLimits are the limits of the lanes under the default budget.
var budgetLimits = [tunnel.NumClasses]wire.Limits{
	tunnel.ClassMessages: {Flows: 1 << 14, Templates: 1 << 12, Bodies: 3 << 20, Packets: 1 << 11, Bytes: 1 << 20},
	tunnel.ClassBulk:     {Flows: 1 << 11, Templates: 1 << 10, Bodies: 1 << 20, Packets: 1 << 10, Bytes: 1 << 19},
}

// Limits returns what a gateway proposes for a lane of a peer with a budget of so many bytes, 0
// for the default: limits under which the budget holds the most that frames can ask for, so
// that a peer which keeps them evicts, and never has its epoch ended.
func Limits(budget int64, class tunnel.Class) wire.Limits {
	mib := (cmp.Or(budget, defaultBudget) - fixedBudget) >> 20
	scale := func(n, most uint32) uint32 {
		return uint32(min(int64(n)*min(mib, 1<<20)/((defaultBudget-fixedBudget)>>20), int64(most)))
	}
	l, wide := budgetLimits[class], wire.DefaultLimits
	return wire.Limits{
		Flows: scale(l.Flows, wire.MaxFlows), Templates: scale(l.Templates, wire.MaxTemplates), Bodies: scale(l.Bodies, wire.MaxBodies),
		Packets: scale(l.Packets, wide.Packets), Bytes: scale(l.Bytes, wide.Bytes),
	}
}

var (
	// ErrMemory is matched by why an epoch ends that holds too much.
	ErrMemory = fmt.Errorf("memory: %w", tunnel.ReasonLimit)

	errBudget    = fmt.Errorf("%w: the peer's budget", ErrMemory)
	errNewBudget = errors.New("the peer has another budget of memory")
	errLargest   = fmt.Errorf("%w: that of the process, of which this peer has most", ErrMemory)
)

// A ledger adds up what the epochs of all peers hold. A peer is in it while an epoch of it
// runs. Its zero value has no limit.
type ledger struct {
	mu      sync.Mutex // also of its budgets
	limit   int64      // of the process, in bytes; 0 for none
	held    int64      // by running epochs, for both directions
	peak    int64      // of held
	running map[*budget]int64
}

// A budget is one peer's part of a ledger, over both lanes and all their epochs.
type budget struct {
	ledger *ledger
	bytes  atomic.Int64 // as configured; 0 for the default

	lanes [tunnel.NumClasses]holding
	ended uint64 // epochs, for memory
}

// A holding is what a lane holds.
type holding struct {
	aggregate.Memory
	end func(error) // ends its epoch, and does not wait; nil between epochs and once it was called
}

// set changes the budget. Epochs that run end, since their limits are of the one before.
func (b *budget) set(bytes int64) {
	b.ledger.mu.Lock()
	defer b.ledger.mu.Unlock()
	if cmp.Or(b.bytes.Swap(bytes), defaultBudget) != cmp.Or(bytes, defaultBudget) {
		b.end(errNewBudget)
	}
}

// begin notes that a lane begins an epoch, and how that is ended.
func (b *budget) begin(class tunnel.Class, end func(error)) {
	b.ledger.mu.Lock()
	defer b.ledger.mu.Unlock()
	b.lanes[class].end = end
}

// finish notes that it is over, and what outlives it.
func (b *budget) finish(class tunnel.Class, left aggregate.Memory) {
	b.ledger.mu.Lock()
	defer b.ledger.mu.Unlock()
	b.lanes[class] = holding{Memory: left}
	b.post()
}

// hold notes what a lane holds now. Where that is past the peer's budget its epochs end; where
// all together have more than three quarters of the process's limit, those of the largest peer.
func (b *budget) hold(class tunnel.Class, m aggregate.Memory) {
	l := b.ledger
	l.mu.Lock()
	defer l.mu.Unlock()
	b.lanes[class].Memory = m
	b.post()
	if s := b.sum(); s.Received > s.Budget {
		b.end(errBudget)
	}
	for l.limit > 0 && l.held > l.limit/4*3 {
		largest := b
		for other, held := range l.running {
			if held > l.running[largest] {
				largest = other
			}
		}
		largest.end(errLargest)
	}
}

// end ends the peer's epochs. They count no longer, so that nobody else's end for them.
func (b *budget) end(why error) {
	for i := range b.lanes {
		if h := &b.lanes[i]; h.end != nil {
			h.end(why)
			h.end = nil
			if why != errNewBudget {
				b.ended++
			}
		}
	}
	b.post()
}

// post brings the ledger up to date with the peer's running epochs.
func (b *budget) post() {
	l, held := b.ledger, int64(0)
	for _, h := range b.lanes {
		if h.end != nil {
			held += int64(h.Received + h.Sent)
		}
	}
	l.held += held - l.running[b]
	l.peak = max(l.peak, l.held)
	if l.running == nil {
		l.running = make(map[*budget]int64)
	}
	if l.running[b] = held; held == 0 {
		delete(l.running, b)
	}
}

func (b *budget) sum() PeerMemory {
	s := PeerMemory{Budget: cmp.Or(b.bytes.Load(), defaultBudget), Ended: b.ended}
	for _, h := range b.lanes {
		s.Received += int64(h.Received)
		s.Sent += int64(h.Sent)
	}
	return s
}

func (l *ledger) status(b *budget) PeerMemory {
	l.mu.Lock()
	defer l.mu.Unlock()
	return b.sum()
}

// propose returns the limits for the next epoch, and bounds by them what outlives it.
func (l *laneRunner) propose() wire.Limits {
	limits := cmp.Or(l.self.Limits, Limits(l.budget.bytes.Load(), l.class))
	l.streams.limit = int(limits.Flows)
	if l.tls != nil {
		l.tls.Limit(2 * int(limits.Flows)) // of this epoch and the last
	}
	return limits
}

// weigh tells the budget what the epoch holds, if that has changed. mu is held.
func (e *epoch) weigh() {
	l, m := e.runner, e.lane.Memory()
	m.Received += int(e.buffered.Load()) + l.streams.held()
	if m != e.weight {
		e.weight = m
		l.budget.hold(l.class, m)
	}
}

// release tells the budget what is left of an epoch: nothing, where it ended for memory.
func (l *laneRunner) release(why error) {
	var left aggregate.Memory
	short := errors.Is(why, ErrMemory)
	if short {
		l.streams.next = nil
	}
	if l.tls != nil {
		if short {
			l.tls.Clear()
		}
		l.tls.End()
		left.Received, left.Sent = l.tls.Held()
	}
	left.Received += l.streams.held()
	l.budget.finish(l.class, left)
}

// Memory returns what is held now.
func (g *Gateway) Memory() MemoryStatus {
	g.ledger.mu.Lock()
	defer g.ledger.mu.Unlock()
	return MemoryStatus{Held: g.ledger.held, Peak: g.ledger.peak, Limit: g.ledger.limit}
}

// SetMemoryLimit sets the soft limit of the process, in bytes; 0 is none. A Gateway begins with
// that of its configuration, and leaves it to its caller to find a default and to tell the
// garbage collector.
func (g *Gateway) SetMemoryLimit(bytes int64) {
	g.ledger.mu.Lock()
	defer g.ledger.mu.Unlock()
	g.ledger.limit = bytes
}
