package tlsterm

import (
	"sync"
	"time"

	"sheaf/engine/internal/adoption/ways"
)

// Each call of [StandIn.EndDetours] resets at most maxResets connections, and maxSiteResets of one site. Every device answers
// with a handshake, and a site may be a small router.
const maxResets, maxSiteResets = 200, 8

// minLifetime is how long a connection is never reset. A meter's visit ends by itself before that, and a reset would
// only cost it a reading or a will.
const minLifetime = 10 * time.Second

// testInterval is how often a lasting reason is tested, unless there is a renewal.
const testInterval = 10 * time.Second

// A detour is a connection that costs more than it should, for a reason that can end. MQTT connections last for weeks,
// so the device must then be made to connect again.
type detour struct {
	site     *Site
	attempt  ways.Attempt
	prospect prospect
	// isOver reports whether the reason may have ended.
	isOver func() bool
	reset  func()

	// testedAt is when isOver last reported false, and isForced is set if the operator has said that the broker has changed.
	// The lock of detours guards both.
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
	if d.prospect == awaitsProof { // Nothing has failed, so there is no reason for a pause.
		return d.site.roll.hasLasted(d.attempt)
	}
	return d.site.roll.isDue(d.attempt, renewal)
}

// detours holds the open ones to a server. The zero value has none, and is safe for concurrent use.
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
		if d.prospect != awaitsProof {
			d.site.roll.noteReturn(d.attempt.Client)
		}
		d.reset()
		bySite[d.site]++
		total++
	}
	return total
}

// hurry makes a site's connections due, unless their reason is known to last. It returns their number.
func (s *detours) hurry(site *Site) (n int) {
	site.roll.hurry()
	s.mu.Lock()
	defer s.mu.Unlock()
	for d := range s.all {
		if d.site != site {
			continue
		}
		d.testedAt, d.isForced = time.Time{}, d.prospect == awaitsBroker
		if d.isForced || d.isOver() {
			n++
		}
	}
	return n
}
