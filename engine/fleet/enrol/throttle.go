package enrol

import (
	"hash/maphash"
	"net/netip"
	"time"
)

const (
	// A source may be refused failureBurst times at once, and then once per failureInterval.
	failureBurst    = 5
	failureInterval = 10 * time.Second
)

// A throttle limits the failed attempts of each IPv4 address and IPv6 /64. Successful attempts
// are free, because a whole fleet may enrol from behind one NAT. The table has a fixed size, and
// sources whose hashes collide share a limit.
type throttle struct {
	seed maphash.Seed
	// forgiven holds the time at which each bucket's failures will all have been forgotten.
	forgiven [4096]time.Time
}

func (t *throttle) bucket(from netip.Addr) *time.Time {
	source, _ := from.Prefix(min(from.BitLen(), 64))
	return &t.forgiven[maphash.Comparable(t.seed, source)%uint64(len(t.forgiven))]
}

func (t *throttle) allows(now time.Time, from netip.Addr) bool {
	return t.bucket(from).Sub(now) <= (failureBurst-1)*failureInterval
}

func (t *throttle) fail(now time.Time, from netip.Addr) {
	forgiven := t.bucket(from)
	if forgiven.Before(now) {
		*forgiven = now
	}
	*forgiven = forgiven.Add(failureInterval)
}
