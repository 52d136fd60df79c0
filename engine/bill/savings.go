package bill

import "time"

// A Period is what was carried in a day or a month, both ways.
type Period struct {
	Name  string    `json:"name"`        // such as 2026-12-24 or 2026-12, in UTC
	Since time.Time `json:"since"`       // when counting began
	Plain uint64    `json:"bytes_plain"` // of the packets, which the link would have carried
	Link  uint64    `json:"bytes_link"`  // that it did carry
}

// Saved returns the bytes that did not have to cross the link, below zero where more did.
func (p Period) Saved() float64 { return float64(p.Plain) - float64(p.Link) }

// Savings are the periods that run.
type Savings struct {
	Today Period `json:"today"`
	Month Period `json:"month"`
}

// Turn begins each period anew that now is not in.
func (s *Savings) Turn(now time.Time) {
	now = now.UTC().Truncate(time.Second)
	if day := now.Format(time.DateOnly); day != s.Today.Name {
		s.Today = Period{Name: day, Since: now}
	}
	if month := MonthOf(now); month != s.Month.Name {
		s.Month = Period{Name: month, Since: now}
	}
}

// Add counts bytes in both periods.
func (s *Savings) Add(plain, link uint64) {
	for _, p := range []*Period{&s.Today, &s.Month} {
		p.Plain += plain
		p.Link += link
	}
}

// Savings returns those of the last Keep, also of an earlier run.
func (b *Book) Savings() Savings {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.record.Savings
}

// Keep has s written whenever the month is.
func (b *Book) Keep(s Savings) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.record.Savings = s
}
