package bill

import "time"

const (
	// These are the indexes of a calendar's months. The third month is never shown. It becomes the
	// previous one again if a wrong clock or a wrong billing day has ended a month too soon.
	Current  = 0
	Previous = 1
	Kept     = 3
	// MaxDoubt is the longest time for which a clock that shows an earlier month is disbelieved.
	MaxDoubt = 24 * time.Hour
)

// A Calendar holds the latest billing months, and decides which of them bytes are counted in. It is the
// only place that ends a month, follows a change of the billing day, or disbelieves a wrong clock. It has
// no clock or I/O. Its JSON form is a part of the bills file.
type Calendar struct {
	Months [Kept]Cycle `json:"months"`
	// Behind is how long the clock has shown a time before the current month.
	Behind time.Duration `json:"behind_ns,omitempty"`
}

// A Cycle is the time span of one billing month. It has no name while the clock has never been set.
type Cycle struct {
	Name  string    `json:"name,omitempty"`
	Start time.Time `json:"start,omitzero"`
	End   time.Time `json:"end,omitzero"`
	// Since is when counting began, which is never before Start.
	Since time.Time `json:"since,omitzero"`
	// Running is how long the gateway has run with its clock in this month.
	Running time.Duration `json:"running_ns,omitempty"`
}

// Contains reports whether t lies in the month.
func (m *Cycle) Contains(t time.Time) bool { return !t.Before(m.Start) && t.Before(m.End) }

// Counts is what a caller keeps for each month of a Calendar. It moves when the months do.
type Counts interface {
	// EndMonth makes the current counts the previous ones, and forgets the oldest.
	EndMonth()
	// ReopenMonth undoes EndMonth, and keeps the bytes of both months.
	ReopenMonth()
}

// Shift moves one value for each month as [Counts.EndMonth] requires. The current one becomes zero.
func Shift[T any](months *[Kept]T) {
	copy(months[Previous:], months[:])
	clear(months[:Previous])
}

// Unshift drops the previous month's value, which the caller has added to the current one.
func Unshift[T any](months *[Kept]T) {
	copy(months[Previous:], months[Previous+1:])
	clear(months[Kept-1:])
}

// Advance moves the calendar to the month that the clock shows, and reports whether the month has
// changed. The elapsed time comes from the monotonic clock.
func (c *Calendar) Advance(day Day, now time.Time, elapsed time.Duration, counts Counts) bool {
	m := &c.Months[Current]
	start, end := day.Bounds(now)
	switch {
	case !ClockIsSet(now):
		return false
	case m.Name == "":
		c.label(day, now, now)
	case !now.Before(m.End):
		since := m.End
		c.endMonth(counts)
		c.label(day, now, since)
	case now.Before(m.Start):
		// Either the clock is wrong now, as on a host without a battery, or it was wrong when the
		// month began. The reading that has lasted longer wins.
		c.Behind += elapsed
		if c.Behind < min(m.Running, MaxDoubt) {
			return false
		}
		c.realign(day, now, counts)
	case !start.Equal(m.Start) || !end.Equal(m.End): // The billing day has changed.
		c.realign(day, now, counts)
	default:
		m.Running += elapsed
		c.Behind = 0
		return false
	}
	c.Behind = 0
	return true
}

// label makes the current month the one that contains now.
func (c *Calendar) label(day Day, now, since time.Time) {
	m := &c.Months[Current]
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

// realign moves the calendar to a month that does not follow the current one. The new month takes all
// counts that began within or after it. A count that began earlier cannot be divided, so it ends.
func (c *Calendar) realign(day Day, now time.Time, counts Counts) {
	start, _ := day.Bounds(now)
	for c.Months[Previous].Name != "" && !c.Months[Previous].Since.Before(start) {
		c.reopenMonth(counts)
	}
	since := c.Months[Current].Since
	if since.Before(start) {
		since = now
		c.Months[Current].End = now.UTC().Truncate(time.Second)
		c.endMonth(counts)
	}
	c.label(day, now, since)
}

func (c *Calendar) endMonth(counts Counts) {
	Shift(&c.Months)
	counts.EndMonth()
}

func (c *Calendar) reopenMonth(counts Counts) {
	c.Months[Previous].Running += c.Months[Current].Running
	c.Months[Current] = c.Months[Previous]
	Unshift(&c.Months)
	counts.ReopenMonth()
}
