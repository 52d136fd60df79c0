package limit

import (
	"cmp"
	"errors"
	"fmt"

	"sheaf/engine/aggregate"
	"sheaf/engine/limit/tablesize"
	"sheaf/engine/status"
	"sheaf/engine/wire"
	"sheaf/tunnel"
)

var (
	// ErrMemory matches the error of an epoch that was ended to free memory.
	ErrMemory = fmt.Errorf("memory: %w", tunnel.ReasonLimit)
	// ErrReclaimed ends an epoch whose tables make room for other peers or connections.
	// Unlike ErrMemory, it is routine.
	ErrReclaimed = fmt.Errorf("the tables were freed to make room: %w", tunnel.ReasonClosed)

	errBudget    = fmt.Errorf("%w: the peer exceeded its budget", ErrMemory)
	errNewBudget = errors.New("the peer's memory budget was changed")
	errLargest   = fmt.Errorf("%w: the process is near its limit and this peer uses the most", ErrMemory)
	errRestored  = fmt.Errorf("the tables return to their full size: %w", tunnel.ReasonClosed)
)

// Sizes overrides the sizes of a lane's body model and history. See [tablesize.Sizes].
type Sizes = tablesize.Sizes

// A Budget limits the memory of one peer across its lanes and epochs.
type Budget struct {
	process *ProcessBudget
	size    int64
	sizes   Sizes
	lanes   [tunnel.NumClasses]laneUsage
	ended   uint64 // ended counts the epochs that were ended to free memory.

	admitted    bool
	wasAdmitted bool           // wasAdmitted stays set when the reservation ends.
	committed   int64          // committed is the peer's part of the process budget's figure.
	probation   probationTally // probation is its part of the process budget's tally.
	tableHistory
}

type laneUsage struct {
	aggregate.Memory
	cancel   func(error) // cancel is nil between epochs and after it has been called.
	isShrunk bool        // isShrunk is set if the epoch has proposed smaller tables than the configured ones.
}

func (u *laneUsage) held() int64 { return int64(u.Received + u.Sent) }

// SetSize sets the budget in bytes, or to the default for 0, and the sizes within it.
// A change ends the running epochs, because their limits were negotiated for the old values.
func (b *Budget) SetSize(bytes int64, sizes Sizes) {
	b.process.mu.Lock()
	defer b.process.mu.Unlock()
	if size := cmp.Or(bytes, tablesize.DefaultBudget); size != b.size || sizes != b.sizes {
		b.size = size
		b.sizes = sizes
		b.cancel(errNewBudget)
	}
}

// Limits returns the table sizes to propose for a lane's next epoch.
func (b *Budget) Limits(class tunnel.Class) wire.Limits {
	b.process.mu.Lock()
	defer b.process.mu.Unlock()

	// A hub may have room only for a moment, because several peers are between two epochs. It therefore takes this
	// shortcut only once, and [ProcessBudget.restore] makes any further attempts.
	l := b.process
	isHalfEmpty := l.limit == 0 || l.tracked()+b.wanted < l.limit/2
	mayReturn := isHalfEmpty && (!b.admitted || b.returns == 0)
	if b.shrinks > 0 && mayReturn && b.hasRoomToGrow(0) {
		b.noteRestored(l.now)
	}

	b.lanes[class].isShrunk = b.shrinks > 0
	return shrunk(b.sizes.Limits(b.size, class), min(b.shrinks, maxShrinks))
}

// Begin registers a lane's new epoch. The function cancel ends it and must not block.
func (b *Budget) Begin(class tunnel.Class, cancel func(error)) {
	b.process.mu.Lock()
	defer b.process.mu.Unlock()
	b.lanes[class].cancel = cancel
}

// Hold records a lane's current memory use. It ends the peer's epochs if they exceed
// the budget, and those of the largest peers if the process is near its limit.
func (b *Budget) Hold(class tunnel.Class, m aggregate.Memory) {
	b.process.mu.Lock()
	defer b.process.mu.Unlock()
	b.lanes[class].Memory = m
	b.process.update(b)
	if b.sum().Received > b.size {
		b.cancel(errBudget)
	}

	if b.isReclaimable(b.process.incurable) {
		b.process.incurable = noShortage
	}
	b.process.reclaim()
	b.process.shed(b)
}

// Finish records the end of a lane's epoch and the memory that outlives it.
func (b *Budget) Finish(class tunnel.Class, retained aggregate.Memory) {
	b.process.mu.Lock()
	defer b.process.mu.Unlock()
	b.lanes[class] = laneUsage{Memory: retained}
	b.process.update(b)
}

// Status returns the peer's current memory use.
func (b *Budget) Status() status.PeerMemory {
	b.process.mu.Lock()
	defer b.process.mu.Unlock()
	return b.sum()
}

// cancel ends all epochs of the peer.
func (b *Budget) cancel(cause error) {
	b.cancelLanes(cause, func(*laneUsage) bool { return true })
}

// cancelLanes ends the selected epochs. They leave the process budget immediately, so that no other
// peer is shed for memory that is about to be freed.
func (b *Budget) cancelLanes(cause error, selects func(*laneUsage) bool) {
	for i := range b.lanes {
		if lane := &b.lanes[i]; lane.cancel != nil && selects(lane) {
			lane.cancel(cause)
			lane.cancel = nil
			// Freeing tables is routine, but smaller tables keep costing bytes, so monitoring must see them.
			isShrinking := errors.Is(cause, ErrReclaimed) && b.shrinks > 0
			if errors.Is(cause, ErrMemory) || isShrinking {
				b.ended++
			}
			b.process.update(b)
		}
	}
}

func (b *Budget) sum() status.PeerMemory {
	s := status.PeerMemory{Budget: b.size, Ended: b.ended}
	for _, lane := range b.lanes {
		s.Received += int64(lane.Received)
		s.Sent += int64(lane.Sent)
	}
	return s
}
