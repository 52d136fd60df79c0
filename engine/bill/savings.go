package bill

import "time"

// A Period holds the bytes of one day or month, in both directions.
type Period struct {
	Name  string    `json:"name"`        // Name is a UTC date such as 2026-12-24, or a month such as 2026-12.
	Since time.Time `json:"since"`       // Since is when counting began.
	Plain uint64    `json:"bytes_plain"` // Plain is what the link would have carried without the tunnel.
	Link  uint64    `json:"bytes_link"`  // Link is what it did carry.
}

// Saved returns the bytes that did not have to cross the link. It is negative if the tunnel added bytes.
func (p Period) Saved() float64 { return float64(p.Plain) - float64(p.Link) }

// Savings holds the counts of the current day and month.
type Savings struct {
	Today Period `json:"today"`
	Month Period `json:"month"`
}

// Turn restarts each period that does not contain now.
func (s *Savings) Turn(now time.Time) {
	now = now.UTC().Truncate(time.Second)
	if day := now.Format(time.DateOnly); day != s.Today.Name {
		s.Today = Period{Name: day, Since: now}
	}
	if month := Day(1).MonthOf(now); month != s.Month.Name {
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
