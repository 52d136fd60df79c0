package billing

import (
	"cmp"
	"slices"
	"time"

	"sheaf/engine/bill"
)

const (
	// These are the indexes of a sheet's months. The third month is never shown. It becomes the
	// previous one again if a wrong clock or a wrong billing day has ended a month too soon.
	current, previous, keptMonths = 0, 1, 3
	// maxDoubt is the longest time for which a clock that shows an earlier month is disbelieved.
	maxDoubt = oneDay
	// maxRemoved bounds the bills of removed peers. It equals the limit of the peer directory, so
	// that no bill is dropped while the directory is unreadable.
	maxRemoved = 250_000
)

// A sheet holds the counts of all peers by month. It has no clock, lock or I/O.
type sheet struct {
	Months [keptMonths]month `json:"months"`
	// Behind is how long the clock has shown a time before the current month.
	Behind time.Duration     `json:"behind_ns,omitempty"`
	Peers  map[string]*entry `json:"peers"`
}

// A month is one billing month. It has no name while the clock has never been set.
type month struct {
	Name  string    `json:"name,omitempty"`
	Start time.Time `json:"start,omitzero"`
	End   time.Time `json:"end,omitzero"`
	// Since is when counting began, which is never before Start.
	Since time.Time `json:"since,omitzero"`
	// Running is how long the gateway has run with its clock in this month.
	Running time.Duration `json:"running_ns,omitempty"`
}

func (m *month) contains(t time.Time) bool { return !t.Before(m.Start) && t.Before(m.End) }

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
	Link  uint64 `json:"link,omitempty"`
	Plain uint64 `json:"plain,omitempty"`
	bill.Tariff
}

func (c *count) add(other count) { c.Link, c.Plain = c.Link+other.Link, c.Plain+other.Plain }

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
	m := &s.Months[current]
	start, end := day.Bounds(now)
	switch {
	case !bill.ClockIsSet(now):
		return false
	case m.Name == "":
		s.label(day, now, now)
	case !now.Before(m.End):
		since := m.End
		s.endMonth()
		s.label(day, now, since)
	case now.Before(m.Start):
		// Either the clock is wrong now, as on a host without a battery, or it was wrong when the
		// month began. The reading that has lasted longer wins.
		s.Behind += elapsed
		if s.Behind < min(m.Running, maxDoubt) {
			return false
		}
		s.realign(day, now)
	case !start.Equal(m.Start) || !end.Equal(m.End): // The billing day has changed.
		s.realign(day, now)
	default:
		m.Running, s.Behind = m.Running+elapsed, 0
		return false
	}
	s.Behind = 0
	return true
}

// label makes the current month the one that contains now.
func (s *sheet) label(day bill.Day, now, since time.Time) {
	m := &s.Months[current]
	m.Name = day.MonthOf(now)
	m.Start, m.End = day.Bounds(now)
	if since.After(now) {
		since = now
	}
	m.Since = since.UTC().Truncate(time.Second)
	if since.Before(m.Start) {
		m.Since = m.Start
	}
}

// realign moves the sheet to a month that does not follow the current one. The new month takes all
// counts that began within or after it. A count that began earlier cannot be divided, so it ends.
func (s *sheet) realign(day bill.Day, now time.Time) {
	start, _ := day.Bounds(now)
	for s.Months[previous].Name != "" && !s.Months[previous].Since.Before(start) {
		s.reopenMonth()
	}
	since := s.Months[current].Since
	if since.Before(start) {
		since = now
		s.Months[current].End = now.UTC().Truncate(time.Second)
		s.endMonth()
	}
	s.label(day, now, since)
}

// endMonth makes the current month the previous one, and forgets the oldest.
func (s *sheet) endMonth() {
	copy(s.Months[previous:], s.Months[:])
	s.Months[current] = month{}
	for _, e := range s.Peers {
		copy(e.Counts[previous:], e.Counts[:])
		e.Counts[current], e.warned = count{Tariff: e.Counts[previous].Tariff}, noAlarm
	}
}

// reopenMonth undoes endMonth, and keeps the bytes of both months.
func (s *sheet) reopenMonth() {
	s.Months[previous].Running += s.Months[current].Running
	copy(s.Months[:], s.Months[previous:])
	s.Months[keptMonths-1] = month{}
	for _, e := range s.Peers {
		e.Counts[current].add(e.Counts[previous])
		copy(e.Counts[previous:], e.Counts[previous+1:])
		e.Counts[keptMonths-1] = count{}
	}
}

// linkBytes returns the current month's link bytes of all peers.
func (s *sheet) linkBytes() (sum uint64) {
	for _, e := range s.Peers {
		sum += e.Counts[current].Link
	}
	return sum
}

// prune forgets the removed peers that have no bytes left. If more than limit remain, it also
// forgets those with the smallest bills, and returns their number.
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
		delete(s.Peers, name)
	}
	return len(removed) - limit
}

// restore continues a stored sheet, and adds what s has counted without it. The entries of s stay
// in place, because meters point to them.
func (s *sheet) restore(stored *sheet) {
	for name, e := range s.Peers {
		old := cmp.Or(stored.Peers[name], new(entry))
		for i, m := range s.Months {
			same := slices.IndexFunc(stored.Months[:], func(other month) bool { return m.Name != "" && other.Name == m.Name })
			old.Counts[max(same, current)].add(e.Counts[i])
		}
		old.Counts[current].Tariff = e.Counts[current].Tariff
		e.Counts, e.Heard = old.Counts, cmp.Or(e.Heard, old.Heard)
		if old.Rate.Age > e.Rate.Age {
			e.Rate = old.Rate
		}
		stored.Peers[name] = e
	}
	*s = *stored
}

// snapshot returns an independent copy, without the peers that have never had traffic.
func (s *sheet) snapshot() *sheet {
	c := &sheet{Months: s.Months, Behind: s.Behind, Peers: make(map[string]*entry, len(s.Peers))}
	for name, e := range s.Peers {
		if e.hasBytes() || !e.Heard.IsZero() {
			c.Peers[name] = new(*e)
		}
	}
	return c
}
