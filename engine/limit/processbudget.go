package limit

import (
	"sync"
	"time"

	"sheaf/engine/limit/tablesize"
	"sheaf/engine/status"
	"sheaf/internal/base/connmem"
)

// A ProcessBudget adds up the memory of all peers and connections. The zero value has no limit.
// A ProcessBudget and its budgets are safe for concurrent use.
type ProcessBudget struct {
	mu                sync.Mutex // mu also guards the peers' budgets.
	limit, held, peak int64
	running           map[*Budget]int64 // running has the bytes held by each peer with an epoch.

	configured int64 // configured counts all peers, whether or not they are connected.
	admitted   int64 // admitted counts the peers with a reservation.
	committed  int64 // committed is held plus their transports and unused reservations.
	lent       int64 // lent is the sum of the budgets' loans.
	// idle has the admitted peers without an epoch, with their deadlines once Expire has seen them.
	idle map[*Budget]time.Duration

	connections connmem.Pool
	defaultPool int64
	excess      int64  // excess is what the last measurement found beyond the peers and the connections.
	refused     uint64 // refused counts the calls of Admit that have failed.

	now time.Duration // now is the time of the last call of Expire.
	// incurable is the shortage for which no peer was reclaimable. It keeps each frame
	// from searching a full hub in vain.
	incurable   shortage
	reportUntil time.Duration // reportUntil is when the status stops saying that tables are freed.
	reprieved   *Budget       // reprieved is the one peer that does not count against maxHeld, or nil.
	probation   probation
}

// NewBudget returns a budget of the default size for one peer. It needs no release.
func (l *ProcessBudget) NewBudget() *Budget {
	return &Budget{process: l, size: tablesize.DefaultBudget}
}

// SetLimit sets the memory limit of the process in bytes. Zero means no limit.
func (l *ProcessBudget) SetLimit(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.limit = bytes
	l.connections.OnDemand(l.makeRoom)
	l.resizePool()
}

// makeRoom keeps room for the next connection, however many arrive at once. The pool calls it under the locks
// of split mode and of the stacks, so nothing that holds mu may wait for those.
func (l *ProcessBudget) makeRoom() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reclaim()
}

// SetPeers sets the number of configured peers. The memory that they need to connect is never lent to others.
func (l *ProcessBudget) SetPeers(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.configured = int64(n)
}

// Status returns the current totals.
func (l *ProcessBudget) Status() status.Memory {
	l.mu.Lock()
	defer l.mu.Unlock()

	staysFull := l.isFull() && l.nextToReclaim(l.shortage()) == nil
	refusesPeers := l.admitted < l.configured && (staysFull || l.probation.refusesNewcomers)
	return status.Memory{
		Held:         l.held,
		Peak:         l.peak,
		Limit:        l.limit,
		Peers:        l.admitted,
		Used:         l.tracked() + l.untracked(),
		Connections:  l.connections.Used(),
		Refused:      l.refused,
		RefusesPeers: refusesPeers,
		FreesTables:  l.now < l.reportUntil,
	}
}

// update records what the running epochs of b hold. The caller holds mu.
func (l *ProcessBudget) update(b *Budget) {
	var held int64
	for _, lane := range b.lanes {
		if lane.cancel != nil {
			held += lane.held()
		}
	}
	b.noteHeld(l.now, l.running[b], held)
	l.held += held - l.running[b]
	l.peak = max(l.peak, l.held)
	if l.running == nil {
		l.running = map[*Budget]int64{}
		l.idle = map[*Budget]time.Duration{}
	}
	l.running[b] = held
	if held == 0 {
		delete(l.running, b)
	}
	l.lent -= b.loan()
	l.committed -= b.committed
	b.committed = held
	if b.admitted {
		b.committed = max(held+transportBytes, reservedBytes)
	}
	l.lent += b.loan()
	l.committed += b.committed
	l.resizePool()
	l.probation.update(b)
	if !b.admitted || held > 0 {
		delete(l.idle, b)
	} else if _, listed := l.idle[b]; !listed {
		l.idle[b] = 0
	}
}
