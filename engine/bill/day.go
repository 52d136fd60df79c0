package bill

import "time"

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

// MonthOf names the billing month that contains t. A calendar month has a name such as 2026-12,
// and any other is named after its first day, such as 2026-12-15. Names sort by time.
func (d Day) MonthOf(t time.Time) string {
	start, _ := d.Bounds(t)
	if start.Day() == 1 {
		return MonthOf(start)
	}
	return start.Format(time.DateOnly)
}

// ClockIsSet reports whether t is late enough to come from a clock that has been set.
func ClockIsSet(t time.Time) bool { return t.UTC().Year() >= firstYear }

// SetDay changes the billing day. The bytes of a month cannot be divided afterwards, so a count
// that began before the new month's start becomes the previous month. Later counts are kept.
func (b *Book) SetDay(day Day, now time.Time) {
	if day == 1 {
		day = 0 // The file omits the default.
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	r := &b.record
	old := r.Day
	r.turn(old.MonthOf(now), 0)
	r.Day = day
	if day == old || r.Current.Name != old.MonthOf(now) { // A wrong clock must not move any bytes.
		return
	}
	name := day.MonthOf(now)
	start, _ := day.Bounds(now)
	beganLate := r.Savings.Month.Name == r.Current.Name && !r.Savings.Month.Since.Before(start)
	if r.Current.Name < name && !beganLate {
		r.Previous, r.Current = r.Current, Month{}
	}
	r.rename(name)
}
