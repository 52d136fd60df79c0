package limit

import (
	"time"

	"sheaf/engine/aggregate"
	"sheaf/engine/limit/tablesize"
	"sheaf/tunnel"
)

// These sizes are measured: the tables of a light site, and those after an image of 1.5 MB.
const lightSite, afterImage = 190 << 10, 5500 << 10

// A testHub runs a process budget and its sites in steps of virtual time.
type testHub struct {
	ProcessBudget
	sites []*testSite
	clock time.Duration
	ends  int // ends counts the epochs that have ended.
}

// A testSite begins each epoch as a light site. One step later, it holds floor bytes, and up to want if its tables
// have room for that.
type testSite struct {
	*Budget
	hub         *testHub
	floor, want int
	ends        []error
	tables      int // tables is the size of the model and the history in the current epoch.
	next        func()
}

const fullTables = tablesize.DefaultModel + tablesize.DefaultHistory

func newTestHub(limit int64, sites int) *testHub {
	h := new(testHub)
	h.SetLimit(limit)
	h.SetPeers(sites)
	for range sites {
		h.sites = append(h.sites, &testSite{Budget: h.NewBudget(), hub: h, floor: lightSite, want: lightSite})
	}
	return h
}

// join connects up to n further sites, and returns how many were admitted.
func (h *testHub) join(n int) (joined int) {
	for _, s := range h.sites {
		if joined < n && !s.admitted {
			if !s.Admit() {
				break
			}
			s.begin()
			joined++
		}
	}
	return joined
}

func (h *testHub) step(d time.Duration) {
	h.clock += d
	h.Expire(h.clock)
	for _, s := range h.sites {
		if next := s.next; next != nil {
			s.next = nil
			next()
		}
	}
}

func (h *testHub) run(d, step time.Duration) {
	for range d / step {
		h.step(step)
	}
}

func (s *testSite) begin() {
	s.Finish(tunnel.ClassMessages, aggregate.Memory{})
	limits := s.Limits(tunnel.ClassMessages)
	s.tables = int(limits.Model + limits.History)
	s.next = nil
	if s.want > lightSite {
		s.next = func() { s.hold(min(s.want, s.floor+s.tables)) }
	}

	s.Begin(tunnel.ClassMessages, func(err error) {
		s.ends = append(s.ends, err)
		s.hub.ends++
		s.next = s.begin
	})
	s.hold(lightSite)
}

func (s *testSite) hold(bytes int) { s.Hold(tunnel.ClassMessages, aggregate.Memory{Sent: bytes}) }
