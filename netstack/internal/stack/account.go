package stack

import (
	"math"
	"math/bits"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/netstack/internal/budget"
	"sheaf/parsers/ip"
)

// segmentCost is what gVisor allocates for a segment in addition to its bytes.
const segmentCost = 1 << 10

// While a connection is charged for buffers or is closing, a timer checks at these intervals what gVisor has
// freed. The longer one applies once only the TIME-WAIT state is left.
const (
	reviewEvery       = 250 * time.Millisecond
	reviewClosedEvery = 5 * time.Second
)

// An account tracks the memory that one TCP connection has taken from the budget, from its SYN until gVisor
// discards its state.
type account struct {
	table  *accounts
	budget *budget.Budget
	flow   flow
	nic    *nic // nic is nil unless the connection has acquired one, which the account then releases.

	collapsed collapsed

	isDialled bool                     // isDialled is set if the stack has opened the connection.
	handover  atomic.Pointer[handover] // handover is nil until the other side has sent a retained message.

	conn atomic.Pointer[conn] // conn is nil until a client's handshake is complete.

	isReaderIdle atomic.Bool // isReaderIdle is set if the last read has found nothing.

	// mu guards the fields below. Take it after the endpoint's lock, whose holder may be waiting for Stack.Read.
	// Never block while holding it, because Stack.Input takes it.
	mu       sync.Mutex
	ep       *tcp.Endpoint // ep is nil until the handshake is complete.
	queues   queues
	admitted int64
	in, out  int64 // These are the buffer charges for the two directions.
	early    int64 // early counts the bytes that arrived while ep was nil.
	wanted   int64 // wanted is the largest receive buffer that gVisor's auto-tuning has chosen.

	heardAt time.Time // heardAt is when the last segment arrived, even if it was dropped.

	collapsedSize int64 // collapsedSize counts the collapsed bytes until the last of them has been read.
	isCollapsing  bool

	writes  []write // writes lists those not fully acknowledged, oldest first.
	written write   // written is the sum of writes.
	due     bool    // A call to review is scheduled.
	closed  bool
}

// A write is one call to the endpoint's Write. gVisor keeps all of its memory until the last byte is acknowledged.
type write struct{ bytes, cost int64 }

// A flow identifies a TCP connection of the stack.
type flow struct{ local, remote netip.AddrPort }

// accounts finds the account that an arriving segment is charged to.
type accounts struct {
	budget *budget.Budget
	nics   *nics
	mtu    int64

	mu     sync.RWMutex // mu guards byFlow.
	byFlow map[flow]*account
}

// open reserves cost bytes for a connection. It returns nil if the budget is full.
func (t *accounts) open(cost int64) *account {
	if !t.budget.Admit(cost) {
		return nil
	}
	return &account{table: t, budget: t.budget, admitted: cost, wanted: firstBuffer}
}

// hasRoom reports whether a packet fits into its connection's share. Packets that belong to no
// connection always fit.
func (t *accounts) hasRoom(h *ip.Header) bool {
	if h.Proto != ip.TCP {
		return true
	}
	a := t.find(flowOf(h))
	return a == nil || a.arrive(int64(len(h.Packet)))
}

// find returns the account of a flow, or nil.
func (t *accounts) find(f flow) *account {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byFlow[f]
}

// flowOf returns the flow of an arriving segment.
func flowOf(h *ip.Header) flow {
	src, dst := h.Ports()
	return flow{netip.AddrPortFrom(h.Dst(), dst), netip.AddrPortFrom(h.Src(), src)}
}

// watch starts to charge the segments of a flow to the account.
func (a *account) watch(f flow) {
	a.table.mu.Lock()
	defer a.table.mu.Unlock()
	a.flow = f
	a.table.byFlow[f] = a
}

// attach gives the account its endpoint after the handshake.
func (a *account) attach(ep tcpip.Endpoint) {
	ep.SocketOptions().SetSendBufferSize(math.MaxInt32, true) // This turns off gVisor's auto-tuning of the send buffer.
	endpointSender.keepRetransmitting(ep.(*tcp.Endpoint))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ep = ep.(*tcp.Endpoint)
	a.queues = endpointQueues.of(a.ep)
	a.limitBuffer() // The first write announces a window, perhaps before any segment has arrived.
}

// charge sets the charge for one direction. held is its memory above the floor, and may be negative.
func (a *account) charge(direction *int64, held int64) {
	if n := max(0, held); n != *direction {
		a.budget.Charge(n - *direction)
		*direction = n
	}
}

// arrive resizes the receive buffer to the current share, and reports whether a packet of n bytes fits.
func (a *account) arrive(n int64) bool {
	share := a.budget.ReceiveBuffer()
	slack := share + 2*(a.table.mtu+segmentCost)
	n += segmentCost
	a.mu.Lock()
	defer a.mu.Unlock()
	a.heardAt = time.Now()
	switch {
	case a.closed:
		return true // gVisor keeps no data for a closed connection, and answers it with a reset.
	case a.ep == nil:
		if a.early+n > slack+budget.MinShare {
			return false
		}
		a.early += n
		a.charge(&a.in, 2*a.early-budget.FloorIn)
		return true
	}
	size, used := a.limitBuffer()
	if used > size {
		a.startCollapse()
	}
	// gVisor does not enforce the size strictly. It accepts one segment of any length beyond it, and any number of
	// empty segments.
	if used+n > size+slack {
		return false
	}
	a.chargeInput(used + n)
	a.scheduleReview()
	return true
}

// hasRoomFor reports whether the free part of the receive buffer holds n bytes.
func (a *account) hasRoomFor(n int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ep == nil || a.closed {
		return n <= budget.MinReceive
	}
	size, used := a.limitBuffer()
	return used+n <= size
}

// limitBuffer resizes the receive buffer to the current share, and returns its size and how much of it is used.
// The caller holds mu.
func (a *account) limitBuffer() (size, used int64) {
	options := a.ep.SocketOptions()
	size = options.GetReceiveBufferSize()
	used = int64(a.queues.received.Load())
	a.wanted = max(a.wanted, size)
	// The buffer never shrinks below its contents. They may be waiting for a missing segment, which must still be
	// accepted.
	size = max(a.buffer(), min(size, used))
	options.SetReceiveBufferSize(size, false)
	return size, used
}

// tuneBuffer runs gVisor's auto-tuning after a read of n bytes, unless the buffer already has its share. The tuning
// ignores the share, and would offer a window whose segments are then dropped.
func (a *account) tuneBuffer(n int) {
	a.mu.Lock()
	mayGrow := a.wanted < a.budget.ReceiveBuffer()
	a.mu.Unlock()
	if mayGrow {
		a.ep.ModerateRecvBuf(n)
	}
}

// consumed updates the buffer and the charge after a read.
func (a *account) consumed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, used := a.limitBuffer()
	a.chargeInput(used)
}

// writable reports whether the connection may take another write, which gVisor will then accept in full. If not,
// it arranges for the endpoint to signal the writer after the next acknowledgement.
func (a *account) writable() bool {
	a.ep.LockUser() // No acknowledgement may arrive between the check and the request for a signal.
	defer a.ep.UnlockUser()
	a.mu.Lock()
	defer a.mu.Unlock()
	unacked := a.settle()
	held := a.written.cost
	ok := held < budget.MinShare ||
		(held < a.budget.Share() && (unacked < int64(*a.queues.window) || (unacked < firstBuffer && !a.budget.Tight())))
	size := int64(math.MaxInt32)
	if !ok {
		size = 2 * unacked // gVisor wakes writers once less than half of the buffer is used.
	}
	a.ep.SocketOptions().SetSendBufferSize(size, false)
	return ok
}

// wrote charges for a write of n > 0 bytes. gVisor rounds its buffer up to a power of two and adds overhead per
// segment, so a short message costs many times its length.
func (a *account) wrote(n int64) {
	w := write{n, 1<<bits.Len64(uint64(n-1)) + segmentCost*(1+n/a.table.mtu)}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.writes = append(a.writes, w)
	a.written = write{a.written.bytes + w.bytes, a.written.cost + w.cost}
	a.charge(&a.out, a.written.cost-budget.FloorOut)
	a.scheduleReview()
}

// settle releases the acknowledged writes, and returns the number of unacknowledged bytes. The caller holds the
// endpoint's lock and mu.
func (a *account) settle() (unacked int64) {
	unacked = max(0, int64(*a.queues.unacked)) // gVisor's counter is -1 after the FIN is acknowledged.
	done := 0
	for _, w := range a.writes {
		if a.written.bytes-w.bytes < unacked {
			break
		}
		a.written = write{a.written.bytes - w.bytes, a.written.cost - w.cost}
		done++
	}
	if done > 0 {
		a.writes = a.writes[:copy(a.writes, a.writes[done:])]
	}
	a.charge(&a.out, a.written.cost-budget.FloorOut)
	return unacked
}

// unacknowledged returns the number of unacknowledged bytes.
func (a *account) unacknowledged() int {
	a.ep.LockUser()
	defer a.ep.UnlockUser()
	a.mu.Lock()
	defer a.mu.Unlock()
	return int(a.settle())
}

// silence returns the age of the last segment that has arrived, or 0 if none has.
func (a *account) silence() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.heardAt.IsZero() {
		return 0
	}
	return time.Since(a.heardAt)
}

// isWindowClosed reports whether the other side's receive window is zero.
func (a *account) isWindowClosed() bool {
	a.ep.LockUser()
	defer a.ep.UnlockUser()
	return *a.queues.window == 0
}

// positions returns the first unacknowledged sequence number, and the next one that is expected.
func (a *account) positions() (sendUnacked, receiveNext uint32) {
	a.ep.LockUser()
	defer a.ep.UnlockUser()
	return uint32(*a.queues.sendUnacked), uint32(*a.queues.receiveNext)
}

// scheduleReview starts the timer for review if the account has memory left to release. The caller holds mu.
func (a *account) scheduleReview() {
	after := reviewEvery
	if a.admitted == budget.ClosedCost {
		after = reviewClosedEvery
	}
	if !a.due && (a.in+a.out > 0 || (a.closed && a.admitted > 0)) {
		a.due = true
		time.AfterFunc(after, func() { a.review(true) })
	}
}

// review releases the memory that gVisor has freed. due is true if the timer made the call.
func (a *account) review(due bool) {
	a.ep.LockUser()
	defer a.ep.UnlockUser()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.due = a.due && !due
	unacked := a.settle()
	a.chargeInput(int64(a.queues.received.Load()))
	switch state := a.ep.EndpointState(); {
	case a.closed && (state == tcp.StateClose || state == tcp.StateError):
		a.keep(0)
	case a.closed && unacked == 0:
		a.keep(budget.ClosedCost)
	}
	a.scheduleReview()
}

// keep releases all but n bytes of the fixed reservation, and the NIC with the last of them. The caller holds mu.
func (a *account) keep(n int64) {
	if n == 0 && a.admitted > 0 {
		a.table.nics.release(a.nic)
	}
	a.budget.Release(a.admitted - n)
	a.admitted = n
	if n == 0 {
		a.charge(&a.in, 0)
	}
}

// close is called after the endpoint is closed, or if none will be created. Data that gVisor still has to deliver
// stays charged.
func (a *account) close() {
	a.table.mu.Lock()
	if a.table.byFlow[a.flow] == a {
		delete(a.table.byFlow, a.flow)
	}
	a.table.mu.Unlock()
	a.mu.Lock()
	a.closed = true
	a.collapsedSize = 0
	if a.ep == nil {
		a.keep(0)
	}
	a.mu.Unlock()
	if a.ep != nil {
		a.review(false)
	}
}
