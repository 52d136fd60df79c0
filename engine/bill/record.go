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
	Current  Month         `json:"current"`
	Previous Month         `json:"previous,omitzero"`
	Behind   time.Duration `json:"behind_ns,omitempty"` // Behind is as in [Calendar].
	Savings  Savings       `json:"savings,omitzero"`
	Day      Day           `json:"billing_day,omitempty"`
}

// SetDay sets the billing day, without changing the months.
func (t *Totals) SetDay(day Day) {
	t.Day = day
	if day == 1 {
		t.Day = 0 // The file omits the default.
	}
}

// Calendar returns the months of the totals.
func (t *Totals) Calendar() Calendar {
	c := Calendar{Behind: t.Behind}
	for i, m := range []Month{Current: t.Current, Previous: t.Previous} {
		c.Months[i] = t.Day.named(m.Name)
		if p := t.Savings.Month; p.Name == m.Name && c.Months[i].Contains(p.Since) {
			c.Months[i].Since = p.Since
		}
	}
	return c
}

// Advance moves the totals to the month that the clock shows. See [Calendar.Advance].
func (t *Totals) Advance(day Day, now time.Time, elapsed time.Duration) {
	c := t.Calendar()
	c.Advance(day, now, elapsed, t)
	t.Current.Name = c.Months[Current].Name
	t.Behind = c.Behind
	if t.Current.Name == "" { // The clock has never been set.
		t.Current.Name = day.MonthOf(now)
	}
	t.SetDay(day)
}

// EndMonth implements [Counts].
func (t *Totals) EndMonth() {
	t.Previous = t.Current
	t.Current = Month{}
}

// ReopenMonth implements [Counts].
func (t *Totals) ReopenMonth() {
	t.Current.Bytes += t.Previous.Bytes
	t.Previous = Month{}
}
