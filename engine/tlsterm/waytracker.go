package tlsterm

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/ways"
	"sheaf/internal/base/advice"
)

// A wayTracker chooses the way for each device of one site to one server, and counts the devices on each way.
// Each site has its own tracker, so that one site's failures cannot cost another site its savings.
// The zero value is ready for use, and is safe for concurrent use.
type wayTracker struct {
	mu     sync.Mutex
	ledger ways.Ledger
	census ways.Census[placement]
	// start is the origin of the times in ledger and census. It is zero before the first use.
	start time.Time
	// renewedAt is the time of the last renewal that has been applied to the ledger.
	renewedAt time.Time
}

// lock locks mu, and returns the current time relative to start.
func (t *wayTracker) lock() time.Duration {
	t.mu.Lock()
	if t.start.IsZero() {
		t.start = time.Now().Add(-time.Nanosecond)
		t.renewedAt = time.Now()
		t.ledger.Policy = ways.Hub
	}
	return time.Since(t.start)
}

// follow forgets the failures from before a renewal. The caller holds mu.
func (t *wayTracker) follow(renewal time.Time) {
	if renewal.After(t.renewedAt) {
		t.renewedAt = renewal
		t.ledger.Hurry(renewal.Sub(t.start))
	}
}

func (t *wayTracker) hurry() {
	t.lock()
	defer t.mu.Unlock()
	t.follow(time.Now())
}

func (t *wayTracker) choose(client ways.Client, renewal time.Time) ways.Attempt {
	now := t.lock()
	defer t.mu.Unlock()
	t.follow(renewal)
	return t.ledger.Choose(now, client)
}

// enter counts a connection whose way has been decided. isDiverted is set if the connection has missed a cheaper
// way for a reason that may soon end.
func (t *wayTracker) enter(client ways.Client, p placement, isDiverted bool) {
	now := t.lock()
	defer t.mu.Unlock()
	t.census.Enter(client.Address, p)
	if isDiverted {
		t.ledger.Divert(now, client, false)
	}
}

// leave records the end of a connection. p is nil if the connection has ended before its way was decided.
func (t *wayTracker) leave(client netip.Addr, p *placement, mayReturn bool) {
	now := t.lock()
	defer t.mu.Unlock()
	if p == nil {
		t.census.Drop(client)
		return
	}
	t.census.Leave(now, client, *p, mayReturn)
}

func (t *wayTracker) report(a ways.Attempt, taken ways.Way, o ways.Outcome) (hasWorked bool) {
	now := t.lock()
	defer t.mu.Unlock()
	return t.ledger.Report(now, a, taken, o)
}

// isDue reports whether an attempt's connection may be reset now.
func (t *wayTracker) isDue(a ways.Attempt, renewal time.Time) bool {
	now := t.lock()
	defer t.mu.Unlock()
	t.follow(renewal)
	return now >= max(t.ledger.ReturnTime(a.Client, a.Began), a.Began+minLifetime)
}

// hasLasted reports whether an attempt's connection is old enough to be reset.
func (t *wayTracker) hasLasted(a ways.Attempt) bool {
	now := t.lock()
	defer t.mu.Unlock()
	return now >= a.Began+minLifetime
}

func (t *wayTracker) noteReturn(client ways.Client) {
	now := t.lock()
	defer t.mu.Unlock()
	t.ledger.Return(now, client)
}

var statusWays = [...]status.Way{
	ways.AtSite:    status.WayAtSite,
	ways.AtHub:     status.WayAtHub,
	ways.Encrypted: status.WayEncrypted,
}

// Ways counts the site's devices on each way, in no order.
func (s *Site) Ways() (all []status.WayCount) {
	now := s.tracker.lock()
	defer s.tracker.mu.Unlock()
	for p, devices := range s.tracker.census.Count(now) {
		all = append(all, status.WayCount{
			Way: statusWays[p.way], Devices: devices, Why: p.why, IsIntended: p.reason.isIntended,
			Cure: p.reason.cure.Words, Commands: advice.ToStatus[status.Command](p.reason.cure.Commands),
		})
	}
	return all
}

// Lockouts returns the devices that have lately failed on every way through the tunnel, except for checks of the port.
func (s *Site) Lockouts() []ways.Lockout {
	now := s.tracker.lock()
	defer s.tracker.mu.Unlock()
	isPortCheck := func(l ways.Lockout) bool { return l.Failure == ways.Unused }
	return slices.DeleteFunc(s.tracker.ledger.Lockouts(now, status.Recent), isPortCheck)
}
