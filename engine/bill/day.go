package bill

import (
	"time"
)

// A Day is the day of the month, from 1 to 31, on which a billing month begins at midnight UTC. A
// calendar month that lacks the day uses its last one. The zero value means the 1st.
type Day int

// Bounds returns the start and the end of the billing month that contains t.
func (d Day) Bounds(t time.Time) (start, end time.Time) { return CalendarDay(d).Bounds(t) }

// MonthOf names the billing month that contains t. A calendar month has a name such as 2026-12,
// and any other is named after its first day, such as 2026-12-15. Names sort by time.
func (d Day) MonthOf(t time.Time) string { return CalendarDay(d).MonthOf(t) }

// ClockIsSet reports whether t is late enough to come from a clock that has been set.
func ClockIsSet(t time.Time) bool { return CalendarClockIsSet(t) }
