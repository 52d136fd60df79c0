// Package monthfile reads and writes the month file, which holds a gateway's monthly totals. The file
// is small and is overwritten in place, so that it suits a router's flash memory.

package bill

import (
	"encoding/json"
	"time"
)

// A Record is the content of a month file.
type Record struct {
	Serial uint64 `json:"serial"` // Serial numbers the writes.
	Totals
	// Bills may hold the peers' bills, of which the totals are the sum.
	Bills json.RawMessage `json:"bills,omitempty"`
}

// Totals are the counts of the whole link.
type Totals struct {
	Current  MonthfileMonth   `json:"current"`
	Previous MonthfileMonth   `json:"previous,omitzero"`
	Behind   time.Duration    `json:"behind_ns,omitempty"` // Behind is as in [calendar.Calendar].
	Savings  MonthfileSavings `json:"savings,omitzero"`
	Day      CalendarDay      `json:"billing_day,omitempty"`
}

// A Month holds the link bytes of one billing month.
type MonthfileMonth struct {
	Name  string `json:"month"`
	Bytes uint64 `json:"bytes"`
}

// Savings holds the counts of the current day and month.
type MonthfileSavings struct {
	Today MonthfilePeriod `json:"today"`
	Month MonthfilePeriod `json:"month"`
}

// A Period holds the bytes of a day or a month, without the tunnel and with it.
type MonthfilePeriod struct {
	Name  string    `json:"name"`
	Since time.Time `json:"since"`
	Plain uint64    `json:"bytes_plain"`
	Link  uint64    `json:"bytes_link"`
}

// SetDay sets the billing day, without changing the months.
func (t *Totals) SetDay(day CalendarDay) {
	t.Day = day
	if day == 1 {
		t.Day = 0 // The file omits the default.
	}
}

// Calendar returns the months of the totals.
func (t *Totals) Calendar() Calendar {
	c := Calendar{Behind: t.Behind}
	for i, m := range []MonthfileMonth{Current: t.Current, Previous: t.Previous} {
		c.Months[i] = t.Day.Named(m.Name)
		if p := t.Savings.Month; p.Name == m.Name && c.Months[i].Contains(p.Since) {
			c.Months[i].Since = p.Since
		}
	}
	return c
}

// Advance moves the totals to the month that the clock shows. See [calendar.Calendar.Advance].
func (t *Totals) Advance(day CalendarDay, now time.Time, elapsed time.Duration) {
	c := t.Calendar()
	c.Advance(day, now, elapsed, t)
	t.Current.Name = c.Months[Current].Name
	t.Behind = c.Behind
	if t.Current.Name == "" { // The clock has never been set.
		t.Current.Name = day.MonthOf(now)
	}
	t.SetDay(day)
}

// EndMonth implements [calendar.Counts].
func (t *Totals) EndMonth() {
	t.Previous = t.Current
	t.Current = MonthfileMonth{}
}

// ReopenMonth implements [calendar.Counts].
func (t *Totals) ReopenMonth() {
	t.Current.Bytes += t.Previous.Bytes
	t.Previous = MonthfileMonth{}
}
