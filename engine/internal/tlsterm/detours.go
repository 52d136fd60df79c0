package tlsterm

import "sync"

// Each call of [StandIn.EndDetours] resets at most maxResets connections, and maxSiteResets of one site. Every device answers
// with a handshake, and a site may be a small router.
const maxResets, maxSiteResets = 200, 8

// A detour is a connection that costs more than it should, for a reason that a renewal or a reload can end. MQTT
// connections last for weeks, so the device must then be made to connect again.
type detour struct {
	site *Site
	// isOver reports whether the reason has ended.
	isOver func() bool
	reset  func()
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

// resetSome resets connections whose reason has ended, each once, and returns their number.
func (s *detours) resetSome() (total int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	bySite := map[*Site]int{}
	for d := range s.all {
		if total == maxResets {
			break
		}
		if bySite[d.site] == maxSiteResets || !d.isOver() {
			continue
		}
		delete(s.all, d)
		d.reset()
		bySite[d.site]++
		total++
	}
	return total
}
