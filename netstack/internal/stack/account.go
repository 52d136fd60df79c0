package stack

import (
	"math"
	"math/bits"
	"net/netip"
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"

	"sheaf/netstack/internal/budget"
	"sheaf/parsers/ip"
)

// segmentCost is what gVisor allocates for a segment in addition to its bytes.
const segmentCost = 1 << 10

// How often a connection that nobody writes to is looked at for what it holds no more.
const (
	reviewEvery       = 250 * time.Millisecond
	reviewClosedEvery = 5 * time.Second
)

// An account is what one TCP connection has of a budget, from its SYN until gVisor forgets it.
type account struct {
	table  *accounts
	budget *budget.Budget
	flow   flow

	// mu guards what follows. It is taken after the endpoint's lock, whose holder may wait for
	// Read, and is never held while waiting: Input takes it.
	mu       sync.Mutex
	ep       *tcp.Endpoint // nil until it is connected
	queues   queues
	admitted int64
	in, out  int64 // of budget.buffered
	early    int64 // what came while ep was nil
	wanted   int64 // the receive buffer that gVisor has tuned itself to

	writes  []write // not wholly acknowledged, the oldest first
	written write   // their sum
	due     bool    // review will be called
	closed  bool
}

// A write stays in memory as a whole until its last byte is acknowledged.
type write struct{ bytes, cost int64 }

// A flow identifies a TCP connection of the stack.
type flow struct{ local, remote netip.AddrPort }

// accounts finds the account that an arriving segment is charged to.
type accounts struct {
	budget *budget.Budget
	mtu    int64

	mu     sync.RWMutex // mu guards byFlow.
	byFlow map[flow]*account
}

// open reserves the memory for a connection. It returns nil if the budget is full.
func (t *accounts) open() *account {
	if !t.budget.Admit(budget.ConnectionCost) {
		return nil
	}
	return &account{table: t, budget: t.budget, admitted: budget.ConnectionCost, wanted: firstBuffer}
}

// hasRoom reports whether a packet fits into its connection's share. Packets that belong to no
// connection always fit.
func (t *accounts) hasRoom(h *ip.Header) bool {
	if h.Proto != ip.TCP {
		return true
	}
	t.mu.RLock()
	a := t.byFlow[flowOf(h)]
	t.mu.RUnlock()
	return a == nil || a.arrive(int64(len(h.Packet)))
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
	a.flow, a.table.byFlow[f] = f, a
}

// attach gives the account its endpoint, once that is connected.
func (a *account) attach(ep tcpip.Endpoint) {
	ep.SocketOptions().SetSendBufferSize(math.MaxInt32, true) // which ends gVisor's tuning of it
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ep = ep.(*tcp.Endpoint)
	a.queues = endpointQueues.of(a.ep)
}

// charge notes what a direction holds now beyond its floor.
func (a *account) charge(direction *int64, held int64) {
	if n := max(0, held); n != *direction {
		a.budget.Charge(n - *direction)
		*direction = n
	}
}

// arrive fits the receive buffer to the share, and tells whether there is room for a packet of
// n bytes.
func (a *account) arrive(n int64) bool {
	share := a.budget.ReceiveBuffer()
	slack := share + 2*(a.table.mtu+segmentCost)
	n += segmentCost
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.closed:
		return true // gVisor answers data with a reset
	case a.ep == nil:
		if a.early+n > slack+budget.MinShare {
			return false
		}
		a.early += n
		a.charge(&a.in, 2*a.early-budget.FloorIn)
		return true
	}
	options := a.ep.SocketOptions()
	size, used := options.GetReceiveBufferSize(), int64(a.queues.received.Load())
	a.wanted = max(a.wanted, size)
	// Never below what it holds: that may be waiting for a gap, whose segment has to get in.
	size = max(min(a.wanted, share), min(size, used))
	options.SetReceiveBufferSize(size, false)
	// gVisor lets one segment of any length pass the size, and any number without payload.
	if used+n > size+slack {
		return false
	}
	a.charge(&a.in, 2*(used+n)-budget.FloorIn)
	a.scheduleReview()
	return true
}

// consumed notes that the connection was read from.
func (a *account) consumed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.charge(&a.in, 2*int64(a.queues.received.Load())-budget.FloorIn)
}

// writable tells whether the connection may be written to, which then takes all that it is
// given. If not, its endpoint says when it is worth asking again.
func (a *account) writable() bool {
	a.ep.LockUser() // so that no acknowledgement comes between looking and asking to be told
	defer a.ep.UnlockUser()
	a.mu.Lock()
	defer a.mu.Unlock()
	unacked, held := a.settle(), a.written.cost
	ok := held < budget.MinShare || held < a.budget.Share() && (unacked < int64(*a.queues.window) || unacked < firstBuffer && !a.budget.Tight())
	size := int64(math.MaxInt32)
	if !ok {
		size = 2 * unacked // gVisor wakes writers below half of it
	}
	a.ep.SocketOptions().SetSendBufferSize(size, false)
	return ok
}

// wrote notes a write of n bytes, at least one. A short message takes many times its length.
func (a *account) wrote(n int64) {
	w := write{n, 1<<bits.Len64(uint64(n-1)) + segmentCost*(1+n/a.table.mtu)}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.writes = append(a.writes, w)
	a.written = write{a.written.bytes + w.bytes, a.written.cost + w.cost}
	a.charge(&a.out, a.written.cost-budget.FloorOut)
	a.scheduleReview()
}

// settle forgets the writes that are acknowledged, and returns the bytes that are not. Both
// locks are held.
func (a *account) settle() (unacked int64) {
	unacked = max(0, int64(*a.queues.unacked)) // an acknowledged FIN makes it -1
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

// scheduleReview sees to a review while there is something to give back. mu is held.
func (a *account) scheduleReview() {
	after := reviewEvery
	if a.admitted == budget.ClosedCost {
		after = reviewClosedEvery
	}
	if !a.due && (a.in+a.out > 0 || a.closed && a.admitted > 0) {
		a.due = true
		time.AfterFunc(after, func() { a.review(true) })
	}
}

// review gives back what the connection holds no more; due tells that scheduleReview asked for it.
func (a *account) review(due bool) {
	a.ep.LockUser()
	defer a.ep.UnlockUser()
	a.mu.Lock()
	defer a.mu.Unlock()
	a.due = a.due && !due
	unacked := a.settle()
	a.charge(&a.in, 2*int64(a.queues.received.Load())-budget.FloorIn)
	switch state := a.ep.EndpointState(); {
	case a.closed && (state == tcp.StateClose || state == tcp.StateError):
		a.keep(0)
	case a.closed && unacked == 0:
		a.keep(budget.ClosedCost)
	}
	a.scheduleReview()
}

// keep gives back all but n bytes. mu is held.
func (a *account) keep(n int64) {
	a.budget.Release(a.admitted - n)
	a.admitted = n
	if n == 0 {
		a.charge(&a.in, 0)
	}
}

// close is called once the endpoint is closed, or there will be none. What gVisor has still
// to deliver goes on counting.
func (a *account) close() {
	a.table.mu.Lock()
	if a.table.byFlow[a.flow] == a {
		delete(a.table.byFlow, a.flow)
	}
	a.table.mu.Unlock()
	a.mu.Lock()
	a.closed = true
	if a.ep == nil {
		a.keep(0)
	}
	a.mu.Unlock()
	if a.ep != nil {
		a.review(false)
	}
}
