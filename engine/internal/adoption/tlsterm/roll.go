package tlsterm

import (
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/internal/adoption/ways"
	"sheaf/engine/status"
)

// A roll keeps the ledger and the census of one site's devices for one server. Each site has its own, so that none can
// take the savings from another. The zero value is ready for use, and is safe for concurrent use.
type roll struct {
	mu     sync.Mutex
	ledger ways.Ledger
	census ways.Census[place]
	// start is the origin of their times, and is zero before the first use.
	start time.Time
	// renewedAt is the last renewal that the ledger has followed.
	renewedAt time.Time
}

// lock takes the lock, and returns the time for the ledger.
func (r *roll) lock() time.Duration {
	r.mu.Lock()
	if r.start.IsZero() {
		r.start, r.renewedAt, r.ledger.Ladder = time.Now().Add(-time.Nanosecond), time.Now(), ways.Hub
	}
	return time.Since(r.start)
}

// follow forgets the failures from before a renewal. The caller holds mu.
func (r *roll) follow(renewal time.Time) {
	if renewal.After(r.renewedAt) {
		r.renewedAt = renewal
		r.ledger.Hurry(renewal.Sub(r.start))
	}
}

func (r *roll) hurry() {
	r.lock()
	defer r.mu.Unlock()
	r.follow(time.Now())
}

func (r *roll) choose(client ways.Client, renewal time.Time) ways.Attempt {
	now := r.lock()
	defer r.mu.Unlock()
	r.follow(renewal)
	return r.ledger.Choose(now, client)
}

// enter counts a connection that has its way. isDiverted is set if that is for a reason which may soon pass.
func (r *roll) enter(client ways.Client, p place, isDiverted bool) {
	now := r.lock()
	defer r.mu.Unlock()
	r.census.Enter(client.Address, p)
	if isDiverted {
		r.ledger.Divert(now, client, false)
	}
}

// leave follows the end of a connection, whose place is nil if it has had none.
func (r *roll) leave(client netip.Addr, p *place, mayReturn bool) {
	now := r.lock()
	defer r.mu.Unlock()
	if p == nil {
		r.census.Drop(client)
		return
	}
	r.census.Leave(now, client, *p, mayReturn)
}

func (r *roll) report(a ways.Attempt, taken ways.Way, o ways.Outcome) (hasWorked bool) {
	now := r.lock()
	defer r.mu.Unlock()
	return r.ledger.Report(now, a, taken, o)
}

// isDue reports whether an attempt's connection may be reset now.
func (r *roll) isDue(a ways.Attempt, renewal time.Time) bool {
	now := r.lock()
	defer r.mu.Unlock()
	r.follow(renewal)
	return now >= max(r.ledger.ReturnTime(now, a.Client, a.Began), a.Began+minLifetime)
}

// hasLasted reports whether an attempt's connection is old enough to be reset.
func (r *roll) hasLasted(a ways.Attempt) bool {
	now := r.lock()
	defer r.mu.Unlock()
	return now >= a.Began+minLifetime
}

func (r *roll) noteReturn(client ways.Client) {
	now := r.lock()
	defer r.mu.Unlock()
	r.ledger.Return(now, client)
}

var statusWays = [...]status.Way{ways.AtSite: status.WayAtSite, ways.AtHub: status.WayAtHub, ways.Encrypted: status.WayEncrypted}

// Ways counts the site's devices on each way, in no order.
func (s *Site) Ways() (all []status.WayCount) {
	now := s.roll.lock()
	defer s.roll.mu.Unlock()
	for p, devices := range s.roll.census.Count(now) {
		all = append(all, status.WayCount{Way: statusWays[p.way], Devices: devices, Why: p.why, Cure: p.cure, IsIntended: p.isIntended})
	}
	return all
}

// Lockouts returns the devices that have lately failed on every way through the tunnel.
func (s *Site) Lockouts() []ways.Lockout {
	now := s.roll.lock()
	defer s.roll.mu.Unlock()
	return s.roll.ledger.Lockouts(now, status.Recent)
}
