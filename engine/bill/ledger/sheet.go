package ledger

import (
	"cmp"
	"slices"
	"time"

	"sheaf/engine/bill"
)

const (
	current    = bill.Current
	previous   = bill.Previous
	keptMonths = bill.Kept
	// maxRemoved bounds the bills of removed peers. It equals the limit of the peer directory, so
	// that no bill is dropped while the directory is unreadable.
	maxRemoved = 250_000
)

// A sheet holds all bytes of the link by month: those of each peer, and the rest. It has no clock,
// lock or I/O.
type sheet struct {
	bill.Calendar
	Peers map[string]*entry `json:"peers"`
	// Rest may be missing from a file.
	Rest [keptMonths]rest `json:"rest,omitzero"`
}

// A volume is what the link has carried, and what it would have carried without sheaf.
type volume struct {
	Link  uint64 `json:"link,omitempty"`
	Plain uint64 `json:"plain,omitempty"`
}

func (v *volume) add(other volume) {
	v.Link += other.Link
	v.Plain += other.Plain
}

// A rest is the part of one month that is on no peer's bill.
type rest struct {
	// Unidentified counts the bytes of joins, failed handshakes and unauthenticated clients.
	Unidentified uint64 `json:"unidentified,omitempty"`
	// CarriedOver is known only as a part of an earlier run's total.
	CarriedOver volume `json:"carried_over,omitzero"`
	// PeersSince is when the peers' bills began, if that differs from the start of the total.
	PeersSince time.Time `json:"peers_since,omitzero"`

	// fresh is the part of the month's total that this process has counted.
	fresh volume
}

func (r *rest) add(other rest) {
	r.Unidentified += other.Unidentified
	r.CarriedOver.add(other.CarriedOver)
	r.fresh.add(other.fresh)
}

// An entry is what a sheet holds for one peer.
type entry struct {
	// Keys identifies the peer if it is renamed. The slice is replaced, but never modified.
	Keys   []string          `json:"keys,omitempty"`
	Heard  time.Time         `json:"heard,omitzero"`
	Counts [keptMonths]count `json:"counts"`
	Rate   rate              `json:"rate"`

	present bool  // present is true while the peer is configured.
	warned  alarm // warned is the highest alarm that was logged for this month and budget.
}

// A count is one peer's part of one month. It keeps the tariff that applied when the month ended.
type count struct {
	volume
	bill.Tariff
}

// hasBytes reports whether any of the kept months has traffic.
func (e *entry) hasBytes() bool {
	return slices.ContainsFunc(e.Counts[:], func(c count) bool { return c.Link > 0 || c.Plain > 0 })
}

// advance moves the sheet to the month that the clock shows, and reports whether the month has
// changed. The elapsed time comes from the monotonic clock.
func (s *sheet) advance(day bill.Day, now time.Time, elapsed time.Duration) bool {
	for _, e := range s.Peers {
		if e.present {
			e.Rate.advance(elapsed)
		}
	}
	return s.Advance(day, now, elapsed, s)
}

// EndMonth implements [bill.Counts].
func (s *sheet) EndMonth() {
	bill.Shift(&s.Rest)
	for _, e := range s.Peers {
		bill.Shift(&e.Counts)
		e.Counts[current].Tariff = e.Counts[previous].Tariff
		e.warned = noAlarm
	}
}

// ReopenMonth implements [bill.Counts].
func (s *sheet) ReopenMonth() {
	s.Rest[current].add(s.Rest[previous])
	s.Rest[current].PeersSince = s.Rest[previous].PeersSince
	bill.Unshift(&s.Rest)
	for _, e := range s.Peers {
		e.Counts[current].add(e.Counts[previous].volume)
		bill.Unshift(&e.Counts)
	}
}

// total returns a month's bytes, which are the peers' sum plus the rest.
func (s *sheet) total(index int) volume {
	sum := s.Rest[index].CarriedOver
	sum.Link += s.Rest[index].Unidentified
	for _, e := range s.Peers {
		sum.add(e.Counts[index].volume)
	}
	return sum
}

// prune forgets the removed peers that have no bytes left. If more than limit remain, it also
// moves the smallest bills to the rest, and returns their number.
func (s *sheet) prune(limit int) (dropped int) {
	var removed []string
	for name, e := range s.Peers {
		if e.present {
			continue
		} else if e.hasBytes() {
			removed = append(removed, name)
		} else {
			delete(s.Peers, name)
		}
	}
	if len(removed) <= limit {
		return 0
	}
	size := func(name string) uint64 {
		return s.Peers[name].Counts[current].Link + s.Peers[name].Counts[previous].Link
	}
	slices.SortFunc(removed, func(a, b string) int { return cmp.Compare(size(b), size(a)) })
	for _, name := range removed[limit:] {
		for i, c := range s.Peers[name].Counts {
			s.Rest[i].CarriedOver.add(c.volume)
		}
		delete(s.Peers, name)
	}
	return len(removed) - limit
}

// snapshot returns an independent copy, without the peers that have never had traffic.
func (s *sheet) snapshot() *sheet {
	c := &sheet{Calendar: s.Calendar, Rest: s.Rest, Peers: make(map[string]*entry, len(s.Peers))}
	for name, e := range s.Peers {
		if e.hasBytes() || !e.Heard.IsZero() {
			c.Peers[name] = new(*e)
		}
	}
	return c
}
