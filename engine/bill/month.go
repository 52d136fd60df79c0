package bill

import "time"

// A Month holds the bytes that were counted in one billing month.
type Month struct {
	Name  string `json:"month"` // Name is as in [Day.MonthOf], such as 2026-12.
	Bytes uint64 `json:"bytes"`
}

const (
	// firstYear and firstMonth are the earliest date that a clock shows once it has been set.
	firstYear, firstMonth = 2026, "2026-01"
	// believeAfter is how long a clock must show an earlier month before the book follows
	// it. Hosts without a battery start in the past.
	believeAfter = 24 * time.Hour
)

// MonthOf returns the name of the calendar month that contains t, in UTC.
func MonthOf(t time.Time) string { return t.UTC().Format("2006-01") }

// A record is the content of a Book. No change of the clock removes bytes from it, until
// two further months have begun.
type record struct {
	Serial   uint64        `json:"serial"` // Serial numbers the writes.
	Current  Month         `json:"current"`
	Previous Month         `json:"previous,omitzero"`
	Behind   time.Duration `json:"behind_ns,omitempty"` // Behind is how long the clock has shown a month before Current.
	Savings  Savings       `json:"savings,omitzero"`
	Day      Day           `json:"billing_day,omitempty"`
}

// turn moves the record to the month that the clock shows. passed is the time since the last call.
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
