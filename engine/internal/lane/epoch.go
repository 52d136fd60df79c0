package lane

import (
	"fmt"
	"math"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"sheaf/engine/aggregate"
	"sheaf/engine/thin"
	"sheaf/tunnel"
)

// An epoch is the lifetime of the compression state that both ends of a lane share. Up to
// three goroutines run it: the writer, the stream reader and the datagram reader.
//
// Every frame acknowledges the peer's frames that have been decoded. A frame that has no
// packets and only does that is called a report.
type epoch struct {
	lane      *Lane
	stream    Stream
	datagrams datagrams     // datagrams is nil if the transport or the peer has none.
	overhead  int           // overhead is what the transport adds to a small frame.
	expanding chan struct{} // expanding is a lock that a reader holds until it has delivered.
	woken     chan struct{} // woken makes the writer recompute its deadline.

	counted  atomic.Pointer[Totals] // counted serves snapshots that cannot wait for mu.
	counting singleflight.Group
	buffered atomic.Int64 // buffered is the size of the stream reader's buffers.

	mu       sync.Mutex // mu guards the fields below. It is never held during I/O.
	codec    *aggregate.Lane
	observer *observer
	thin     *thin.End // thin is nil if datagrams is.
	echoes   *echoes   // echoes is nil if the peer is too old. The pointer is constant.
	notes    bool      // notes is set if the lane and the peer have them. It is constant.
	split    splitState
	path     tunnel.Path      // path is what the writer, which alone sets it, last observed.
	wakeAt   time.Duration    // wakeAt is when the writer's timer fires.
	memory   aggregate.Memory // memory is what the budget was last told.
	spareAt  time.Duration    // spareAt is when the budget is next asked for spare memory.
	received Received
	link     LinkUsage
	lag      lag

	reportAt time.Duration // reportAt is when the peer's stream frames need a report, or never.
	awaited  uint64        // awaited is the last frame that the peer must acknowledge.
	acked    uint64        // acked is the last frame that it has acknowledged.
	stall    stallTimer    // stall runs while acked is less than awaited.
}

// never is later than any reading of the clock.
const never time.Duration = math.MaxInt64

func newEpoch(l *Lane, s Stream, codec *aggregate.Lane) *epoch {
	return &epoch{
		lane: l, stream: s, codec: codec, overhead: s.Overhead(), path: s.Path(), reportAt: never,
		woken: make(chan struct{}, 1), expanding: make(chan struct{}, 1),
	}
}

func (e *epoch) wake() {
	select {
	case e.woken <- struct{}{}:
	default:
	}
}

// acknowledge records how many frames the peer has decoded. The caller holds mu.
func (e *epoch) acknowledge(now time.Duration, frames uint64) {
	switch {
	case frames >= e.awaited:
		e.stall = stallTimer{}
	case frames > e.acked:
		e.stall.restart(now)
	}
	e.acked = frames
	e.lag.acknowledged(now, frames, e.path.RTT)
}

// postponeStall restarts the wait for an acknowledgement that has a reason to be late.
func (e *epoch) postponeStall() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.stall.running {
		e.stall.restart(e.lane.Clock())
	}
}

// chargeMemory reports a change in memory use to the budget. The caller holds mu.
func (e *epoch) chargeMemory() {
	l, m := e.lane, e.codec.Memory()
	m.Received += int(e.buffered.Load()) + l.flows.held() + e.observer.held()
	m.Sent += l.Queue.Memory()
	if m != e.memory {
		e.memory = m
		l.Budget.Hold(l.Class, m)
	}
}

// spareInterval keeps the ledger's lock, which all peers share, out of most frames.
const spareInterval = time.Second

// updateSpare tells the codec how much memory there is to spare. The caller holds mu.
func (e *epoch) updateSpare(now time.Duration) {
	if now >= e.spareAt && e.lane.Class == tunnel.ClassMessages {
		e.spareAt = now + spareInterval
		e.codec.SetSpare(e.lane.Budget.Spare())
	}
}

// recover turns a panic in the codec into an error, so that no input can stop the gateway.
func (e *epoch) recover(err *error) {
	if r := recover(); r != nil {
		e.lane.Log.Debug("panic", "value", r, "stack", string(debug.Stack()))
		*err = fmt.Errorf("%w: %v", ErrOwn, r)
	}
}
