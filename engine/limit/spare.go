package limit

import (
	"cmp"

	"sheaf/engine/limit/tablesize"
)

const (
	// At most 1/poolShare of the limit is lent to body models that are larger than their traffic justifies. Idle peers
	// cannot return a loan, so the share is small: peers that are configured later cannot use it.
	poolShare = 16
	// nominalLimit sizes the pool of a process without a limit.
	nominalLimit = 1 << 30
	// maxLoan is the most that one peer takes from the pool, whatever it holds.
	maxLoan = 2 * tablesize.DefaultModel
)

// loan returns how much of the pool a peer uses, which is what it holds beyond a reservation.
func (b *Budget) loan() int64 { return min(max(b.committed-reservedBytes, 0), maxLoan) }

// Spare returns the size in bytes to which each of the two models of the peer's message lane may grow
// without need. It falls as peers connect and memory fills.
func (b *Budget) Spare() int {
	l := b.process
	l.mu.Lock()
	defer l.mu.Unlock()
	limit := cmp.Or(l.limit, nominalLimit)
	if l.tracked() > limit/2 {
		return 0
	}
	// The pool leaves every configured peer a reservation, and as many connections as the present peers
	// have on average. Otherwise the first peers to connect after a restart could borrow the memory that
	// the last ones need to be admitted.
	peers := max(l.admitted, int64(len(l.running)), 1)
	each := reservedBytes + l.connections.Used()/peers
	pool := min(limit/poolShare, admissible(limit)-l.configured*each)
	return int(max(min(maxLoan, pool/peers, b.loan()+(pool-l.lent)/peers), 0) / 2)
}
