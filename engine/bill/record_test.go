package bill

import (
	"errors"
	"path/filepath"
	"testing"
)

func TestClock(t *testing.T) {
	for name, c := range map[string]struct {
		months  []string // One byte is counted in each, half a day apart.
		is, was Month
	}{
		"year's turn":        {[]string{"2030-12", "2030-12", "2031-01"}, Month{"2031-01", 1}, Month{"2030-12", 2}},
		"back for a while":   {[]string{"2030-04", "2030-05", "2030-04", "2030-05", "2030-04"}, Month{"2030-05", 4}, Month{"2030-04", 1}},
		"was ahead":          {[]string{"2030-05", "2099-01", "2030-05", "2030-05"}, Month{"2030-05", 4}, Month{}},
		"ahead over a turn":  {[]string{"2030-04", "2099-01", "2030-05", "2030-05"}, Month{"2030-05", 3}, Month{"2030-04", 1}},
		"unset at the start": {[]string{"1970-01", "2030-05"}, Month{"2030-05", 2}, Month{}},
		"unset for long":     {[]string{"2030-05", "1970-01", "1970-01", "1970-01"}, Month{"2030-05", 4}, Month{}},
	} {
		var r Totals
		for _, m := range c.months {
			r.Advance(1, date(m+"-01"), MaxDoubt/2)
			r.Current.Bytes++
		}
		if r.Current != c.is || r.Previous != c.was {
			t.Errorf("%s: the record is %+v, want the current month %+v and the previous one %+v", name, r, c.is, c.was)
		}
	}
}

// The totals have 100 bytes from April and 10 from May. The days are set on 20 May.
func TestChangeOfTheBillingDay(t *testing.T) {
	april := Month{"2030-04", 100}
	for name, c := range map[string]struct {
		since   string
		days    []Day
		is, was Month
	}{
		"unchanged":          {"2030-05-01", []Day{1}, Month{"2030-05", 10}, april},
		"day is ahead":       {"2030-05-01", []Day{25}, Month{"2030-04-25", 10}, april},
		"day has passed":     {"2030-05-01", []Day{15}, Month{"2030-05-15", 0}, Month{"2030-05", 10}},
		"counted since then": {"2030-05-16", []Day{15}, Month{"2030-05-15", 10}, april},
		"taken back":         {"2030-05-01", []Day{15, 1}, Month{"2030-05", 10}, Month{}},
	} {
		path, now := filepath.Join(t.TempDir(), "month"), date("2030-05-20")
		totals := Totals{
			Current:  Month{"2030-05", 10},
			Previous: april,
			Savings:  Savings{Month: Period{Name: "2030-05", Since: date(c.since)}},
		}
		for _, day := range c.days {
			totals.Advance(day, now, 0)
		}
		totals.Advance(totals.Day, now, 0) // The same day changes nothing more.
		if totals.Current != c.is || totals.Previous != c.was {
			t.Errorf("%s: got %v after %v, want %v after %v", name, totals.Current, totals.Previous, c.is, c.was)
		}

		f, err := OpenFile(path, now)
		must(t, err)
		must(t, errors.Join(f.Write(totals, nil, now), f.Close()))
		if m, err := Read(path, now); err != nil || m != c.is {
			t.Errorf("%s: the file has %v, %v", name, m, err)
		}
	}
}
