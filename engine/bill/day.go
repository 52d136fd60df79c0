package bill

import "time"

// firstYear is the earliest year that a clock shows once it has been set.
const firstYear = 2026

// ClockIsSet reports whether t is late enough to come from a clock that has been set.
func ClockIsSet(t time.Time) bool { return t.UTC().Year() >= firstYear }

// A Day is the day of the month, from 1 to 31, on which a billing month begins at midnight UTC. A
// calendar month that lacks the day uses its last one. The zero value means the 1st.
type Day int

// Bounds returns the start and the end of the billing month that contains t.
func (d Day) Bounds(t time.Time) (start, end time.Time) {
	year, month, _ := t.UTC().Date()
	if t.Before(d.in(year, month)) {
		month--
	}
	return d.in(year, month), d.in(year, month+1)
}

// in returns the billing day of a calendar month, which may be outside the range 1 to 12.
func (d Day) in(year int, month time.Month) time.Time {
	last := time.Date(year, month+1, 0, 0, 0, 0, 0, time.UTC).Day()
	return time.Date(year, month, min(max(int(d), 1), last), 0, 0, 0, 0, time.UTC)
}

// yearAndMonth is the layout of a calendar month's name.
const yearAndMonth = "2006-01"

// MonthOf names the billing month that contains t. A calendar month has a name such as 2026-12,
// and any other is named after its first day, such as 2026-12-15. Names sort by time.
func (d Day) MonthOf(t time.Time) string {
	start, _ := d.Bounds(t)
	if start.Day() == 1 {
		return start.Format(yearAndMonth)
	}
	return start.Format(time.DateOnly)
}

// named returns the month with the given name, as if it had been counted from its start. It returns
// the zero Cycle if the name is invalid or comes from a clock that was not set.
func (d Day) named(name string) Cycle {
	start, err := time.Parse(time.DateOnly, name)
	if err != nil {
		start, err = time.Parse(yearAndMonth, name)
	}
	_, end := d.Bounds(start)
	if err != nil || !ClockIsSet(end.Add(-1)) {
		return Cycle{}
	}
	return Cycle{Name: name, Start: start, End: end, Since: start, Running: MaxDoubt}
}
