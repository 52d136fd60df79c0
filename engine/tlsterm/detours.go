package tlsterm

import (
	"sync"
	"time"

	"sheaf/engine/ways"
)

// Each call of [StandIn.EndDetours] resets at most maxResets connections in total, and at most maxSiteResets for each
// site. Every reset causes a new handshake, and a site may be a small router.
const (
	maxResets     = 200
	maxSiteResets = 8
)

// minLifetime is the age below which a connection is never reset. A meter's short connection ends by itself within this
// time, and a reset would only lose a reading or publish a will.
const minLifetime = 10 * time.Second

// testInterval is how often the hub checks whether the reason for a detour has ended. A renewal causes a check at once.
const testInterval = 10 * time.Second

// A detour is an open connection that has taken a more expensive way for a temporary reason. MQTT connections last for
// weeks, so the hub resets the connection when the reason has ended, and the device connects again.
type detour struct {
	site    *Site
	attempt ways.Attempt
	policy  resetPolicy
	// isOver reports whether the reason may have ended.
	isOver func() bool
	reset  func()
	// recheck is nil unless the reason is a certificate whose key the hub lacks.
	recheck *recheck

	// testedAt is when isOver last reported false, and isForced is set if the operator has said that the broker
	// has changed. The lock of detours guards both.
	testedAt time.Time
	isForced bool
}

// isDue reports whether the connection should be reset now.
func (d *detour) isDue(renewal time.Time) bool {
	if d.testedAt.After(renewal) && time.Since(d.testedAt) < testInterval {
		return false
	}
	if !d.isForced && !d.isOver() {
		d.testedAt = time.Now()
		return false
	}
	if d.policy == awaitsProof { // Nothing has failed, so there is no reason for a pause.
		return d.site.tracker.hasLasted(d.attempt)
	}
	return d.site.tracker.isDue(d.attempt, renewal)
}

// detours holds the open detours to one server. The zero value is empty, and is safe for concurrent use.
type detours struct {
	mu  sync.Mutex
	all map[*detour]struct{}
}

func (s *detours) add(d *detour) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all == nil {
		s.all = map[*detour]struct{}{}
	}
	s.all[d] = struct{}{}
}

func (s *detours) remove(d *detour) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.all, d)
}

// findRecheck returns the first recheck of a detour that take accepts, or nil.
func (s *detours) findRecheck(take func(*recheck) bool) *recheck {
	s.mu.Lock()
	defer s.mu.Unlock()
	for d := range s.all {
		if d.recheck != nil && take(d.recheck) {
			return d.recheck
		}
	}
	return nil
}

// resetSome resets connections that are due, each once, and returns their number.
func (s *detours) resetSome(renewal time.Time) (total int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	bySite := map[*Site]int{}
	for d := range s.all {
		if total == maxResets {
			break
		}
		if bySite[d.site] == maxSiteResets || !d.isDue(renewal) {
			continue
		}
		delete(s.all, d)
		if d.policy != awaitsProof {
			d.site.tracker.noteReturn(d.attempt.Client)
		}
		d.reset()
		bySite[d.site]++
		total++
	}
	return total
}

// hurry makes a site's detours due for a reset, except those whose reason is known to persist. It returns how many are
// due.
func (s *detours) hurry(site *Site) (n int) {
	site.tracker.hurry()
	s.mu.Lock()
	defer s.mu.Unlock()
	for d := range s.all {
		if d.site != site {
			continue
		}
		d.testedAt = time.Time{}
		d.isForced = d.policy == awaitsBroker
		if d.isForced || d.isOver() {
			n++
		}
	}
	return n
}
