package bill

import "time"

// A Month is the bytes of one so far.
type Month struct {
	Name  string `json:"month"` // such as 2026-12, which sorts as time does
	Bytes uint64 `json:"bytes"`
}

const (
	// firstYear and firstMonth are the earliest that a clock can show which was ever set.
	firstYear, firstMonth = 2026, "2026-01"
	// believeAfter is for how long a clock has to show an earlier month until it is taken to be
	// right, and to have been wrong before. Hosts without a battery start in the past.
	believeAfter = 24 * time.Hour
)

// MonthOf returns the name of the month that a time is in.
func MonthOf(t time.Time) string { return t.UTC().Format("2006-01") }

// A record is what a Book keeps. Whatever the clock does, every byte is in one of its months
// until that is two months ago.
type record struct {
	Serial   uint64        `json:"serial"` // of the write
	Current  Month         `json:"current"`
	Previous Month         `json:"previous,omitzero"`
	Behind   time.Duration `json:"behind_ns,omitempty"` // for how long the clock has shown a month before Current
	Savings  Savings       `json:"savings,omitzero"`
	Day      Day           `json:"billing_day,omitempty"`
}

// turn takes the record to the month that the clock shows, so long after the last look.
func (r *record) turn(month string, passed time.Duration) {
	switch {
	case r.Current.Name < firstMonth:
		r.Current.Name = month
	case month > r.Current.Name:
		r.Previous, r.Current = r.Current, Month{Name: month}
	case month < firstMonth:
		return
	case month < r.Current.Name:
		r.Behind += passed
		if r.Behind < believeAfter {
			return
		}
		r.rename(month)
	}
	r.Behind = 0
}

// rename gives the current month another name. It takes in the previous month unless that began earlier.
func (r *record) rename(month string) {
	r.Current.Name = month
	if r.Previous.Name >= month {
		r.Current.Bytes += r.Previous.Bytes
		r.Previous = Month{}
	}
}
