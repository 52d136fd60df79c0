package limit

import "sheaf/internal/base/connmem"

// This file divides the limit of the process between the peers and the connections that end in the gateway.

// A level is a part of the process's limit, in 32nds.
type level int64

func (n level) of(limit int64) int64 { return limit / 32 * int64(n) }

// These levels apply to all memory together. Their order keeps newcomers from disturbing light peers.
// The garbage collector has the rest of the limit.
const (
	admitLevel   level = 26 // No further peer is admitted.
	connectLevel level = 28 // The connections' pool is full.
	shedLevel    level = 29 // The largest peer gets smaller tables.
)

const (
	// baseBytes is what a gateway needs without peers, mostly for the buffers of its ports. It counts from the
	// start, because the measurements lag behind a fleet that connects at once.
	baseBytes = 20 << 20
	// configuredBytes is what a peer costs even if it never connects.
	configuredBytes = 32 << 10
	// minPeers is how many peers a small router admits, whatever has been measured.
	minPeers = 64
	// maxPool leaves room for further peers, however many connections the first ones open.
	maxPool level = 22
	// minPool lets a small router carry about 60 split connections, whatever else it holds.
	minPool = 4 << 20
	// The tables of heavy peers must leave 1/poolMargin of the limit free in the pool.
	poolMargin = 64
)

// Connections returns the pool of the connections that end in the gateway. Its size follows what the
// peers leave of the limit.
func (l *ProcessBudget) Connections() *connmem.Pool { return &l.connections }

// SetDefaultPool sets the size of the connections' pool in a process without a limit.
func (l *ProcessBudget) SetDefaultPool(bytes int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.defaultPool = bytes
	l.resizePool()
}

// SetMeasured records the live memory of the process. Whatever exceeds the process budget's own figures then
// counts as well, such as handshakes, the transports' buffers and the peers that are not connected.
// Unauthenticated clients can raise it, so it counts against connected peers only as far as those can explain it.
func (l *ProcessBudget) SetMeasured(live int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	needed := live + live/8 // The heap is fragmented, and the stacks that the collector has shrunk will grow again.
	l.excess = needed - l.tracked()
	l.resizePool()
	l.reclaim()
}

// tracked returns the memory of the peers and the connections. The caller holds mu.
func (l *ProcessBudget) tracked() int64 { return l.committed + l.connections.Used() }

// untracked returns the memory of everything else. The caller holds mu.
func (l *ProcessBudget) untracked() int64 { return max(l.excess, min(baseBytes, l.limit/8)) }

// explained returns as much of untracked as a gateway with these peers may need without any unauthenticated client.
// Large tables come with fragmentation and with buffers that nothing counts. The caller holds mu.
func (l *ProcessBudget) explained() int64 {
	return min(l.untracked(), baseBytes+l.configured*configuredBytes+l.lent/4)
}

// isShort reports whether a missing peer would be refused, a peer would be shed, or the connections' pool would be
// nearly full. The arguments are those of fitsPeer. The caller holds mu.
func (l *ProcessBudget) isShort(growth, untracked int64) bool {
	if l.limit == 0 {
		return false
	}
	areAllAdmitted := l.admitted == l.configured
	if !areAllAdmitted && !l.fitsPeer(l.limit, growth, untracked) {
		return true
	}
	if l.admitted > 1 && l.held+growth > l.maxHeld() {
		return true
	}

	pool := l.poolSize(l.committed + growth + untracked)
	couldBeLarger := pool < l.poolSize(0)
	return couldBeLarger && connmem.StreamLimit(pool)-l.connections.Used() < l.limit/poolMargin
}

// resizePool gives the connections what the rest of the process leaves. The caller holds mu.
func (l *ProcessBudget) resizePool() {
	if l.limit == 0 {
		l.connections.SetLimit(l.defaultPool)
		return
	}
	l.connections.SetLimit(l.poolSize(l.committed + l.untracked()))
}

// poolSize returns the size of the connections' pool if the rest of the process takes the given bytes.
func (l *ProcessBudget) poolSize(taken int64) int64 {
	left := connectLevel.of(l.limit) - taken
	return min(max(left, minPool), maxPool.of(l.limit), connmem.Unlimited)
}

// maxHeld returns how much the peers' epochs may hold together. The caller holds mu.
func (l *ProcessBudget) maxHeld() int64 {
	connections := min(l.connections.Used(), maxPool.of(l.limit)) // The limit may have been lowered.
	peers := min(l.limit/4*3, shedLevel.of(l.limit)-connections)
	return max(peers-l.admitted*transportBytes, 0)
}
