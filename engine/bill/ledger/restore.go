package ledger

import (
	"cmp"
	"slices"
	"time"

	"sheaf/engine/bill"
)

// A gateway has up to two files. The bills file holds the whole sheet, and the month file holds its
// totals. Either may be missing, older than the other, or readable only after counting has begun.
// The ledger therefore continues the first sheet that it reads, and takes every file's totals as a
// lower bound. Whatever the sheet lacks of such a total is carried over into the rest.

// continueFrom continues a stored sheet, unless the ledger has done so before. The caller holds mu.
func (l *Ledger) continueFrom(stored *sheet) {
	turned := stored.advance(l.day, l.now, 0)
	l.changed = turned || l.sheet.total(current) != volume{} || len(l.sheet.Peers) > 0
	if l.restored {
		l.sheet.raise(stored.totals())
		return
	}
	l.restored = true
	known := l.sheet.totals()
	l.sheet.restore(stored)
	l.sheet.raise(known)
	l.indexFormerKeys()
}

// A monthTotal is what earlier runs have counted in one month.
type monthTotal struct {
	bill.Cycle
	volume
}

// totals returns the part of each month that this process has not counted itself.
func (s *sheet) totals() (all []monthTotal) {
	for i, m := range s.Months {
		sum := s.total(i)
		fresh := s.Rest[i].fresh
		all = append(all, monthTotal{m, volume{sum.Link - fresh.Link, sum.Plain - fresh.Plain}})
	}
	return all
}

// indexOf returns the index of the month with the given name, or -1.
func (s *sheet) indexOf(name string) int {
	return slices.IndexFunc(s.Months[:], func(m bill.Cycle) bool { return m.Name == name })
}

// restore continues a stored sheet, and adds what this process has counted without it. The entries of
// s stay in place, because meters point to them.
func (s *sheet) restore(stored *sheet) {
	var target [keptMonths]int
	for i, m := range s.Months {
		if m.Name != "" {
			target[i] = max(stored.indexOf(m.Name), current)
		}
		stored.Rest[target[i]].add(rest{Unidentified: s.Rest[i].Unidentified, fresh: s.Rest[i].fresh})
	}
	for name, e := range s.Peers {
		old := cmp.Or(stored.Peers[name], new(entry))
		for i, c := range e.Counts {
			old.Counts[target[i]].add(c.volume)
		}
		old.Counts[current].Tariff = e.Counts[current].Tariff
		e.Counts = old.Counts
		e.Heard = cmp.Or(e.Heard, old.Heard)
		if old.Rate.Age > e.Rate.Age {
			e.Rate = old.Rate
		}
		stored.Peers[name] = e
	}
	*s = *stored
}

// raise makes the sheet hold at least the given totals, which begin with the current month.
func (s *sheet) raise(floors []monthTotal) {
	for n, floor := range floors {
		if floor.volume == (volume{}) {
			continue
		}
		if i, ok := s.place(floor.Cycle, n == current); ok {
			have := s.totals()[i]
			carried := &s.Rest[i].CarriedOver
			carried.Link += max(floor.Link, have.Link) - have.Link
			carried.Plain += max(floor.Plain, have.Plain) - have.Plain
			s.backdate(i, floor.Since)
		}
	}
}

// place returns the index for another file's month, and adds the month if there is room for it. Two
// files that disagree about the current month have seen different clocks, but the same bytes.
func (s *sheet) place(m bill.Cycle, isCurrent bool) (index int, ok bool) {
	if i := s.indexOf(m.Name); m.Name != "" && i >= 0 {
		return i, true
	}
	if isCurrent && (m.Name == "" || s.Months[current].Name != "") {
		return current, true
	}
	index = s.indexOf("")
	if index < 0 {
		return 0, false
	}
	s.Months[index] = m
	return index, true
}

// sameStart is how far apart two counts may begin and still be those of one start of the gateway.
const sameStart = time.Minute

// backdate records that a month's total has been counted since the given time.
func (s *sheet) backdate(index int, since time.Time) {
	m := &s.Months[index]
	r := &s.Rest[index]
	if !m.Contains(since) || since.Sub(m.Since) >= sameStart {
		return
	}
	if m.Since.Sub(since) >= sameStart && r.PeersSince.IsZero() {
		r.PeersSince = m.Since
	}
	m.Since = since
}
