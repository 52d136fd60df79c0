package billing

import (
	"sync"
	"time"

	"sheaf/engine/bill"
)

// savings adds the growth of running totals to the current day and month.
type savings struct {
	mu          sync.Mutex
	periods     bill.Savings
	book        *bill.Book // book is the month file from which periods was restored.
	plain, link uint64     // These totals are already included in periods.
}

// count takes the totals since the process started. The book may be nil.
func (s *savings) count(now time.Time, day bill.Day, book *bill.Book, plain, link uint64) bill.Savings {
	s.mu.Lock()
	defer s.mu.Unlock()
	clockValid := true
	if book != nil {
		if kept := book.Savings(); book != s.book && kept.Month.Name != "" {
			s.periods, s.plain, s.link = kept, 0, 0
		}
		month, _ := book.Count(now, link)
		s.book, clockValid = book, month.Name == day.MonthOf(now)
	}
	if clockValid || s.periods.Month.Name == "" {
		s.turn(now, day)
	}
	plain, link = max(plain, s.plain), max(link, s.link) // Concurrent callers may arrive out of order.
	s.periods.Add(plain-s.plain, link-s.link)
	s.plain, s.link = plain, link
	if book != nil {
		book.Keep(s.periods)
	}
	return s.periods
}

// turn starts a new day or month if now is not in the running one. If only the billing day has
// changed, a count that lies wholly within the new month is kept.
func (s *savings) turn(now time.Time, day bill.Day) {
	month, name := s.periods.Month, day.MonthOf(now)
	s.periods.Turn(now) // This knows only calendar months.
	if start, _ := day.Bounds(now); month.Name != name && (month.Since.Before(start) || month.Since.After(now)) {
		month = bill.Period{Since: now.UTC().Truncate(time.Second)}
	}
	month.Name = name
	s.periods.Month = month
}
