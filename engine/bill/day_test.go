package bill

import (
	"testing"
	"time"
)

func date(text string) time.Time {
	t, err := time.Parse(time.DateOnly, text)
	if err != nil {
		panic(err)
	}
	return t
}

func TestBillingMonths(t *testing.T) {
	for _, c := range []struct {
		day              Day
		start, end, name string
	}{
		{0, "2030-12-01", "2031-01-01", "2030-12"},
		{1, "2030-02-01", "2030-03-01", "2030-02"},
		{15, "2030-12-15", "2031-01-15", "2030-12-15"},
		{29, "2030-01-29", "2030-02-28", "2030-01-29"},
		{29, "2032-02-29", "2032-03-29", "2032-02-29"},
		{30, "2030-02-28", "2030-03-30", "2030-02-28"},
		{31, "2030-02-28", "2030-03-31", "2030-02-28"},
		{31, "2030-03-31", "2030-04-30", "2030-03-31"},
	} {
		for _, at := range []time.Time{date(c.start), date(c.end).Add(-1).In(time.FixedZone("east", 7200))} {
			if start, end := c.day.Bounds(at); start != date(c.start) || end != date(c.end) || c.day.MonthOf(at) != c.name {
				t.Errorf("day %d at %v: %s lasts from %v to %v", c.day, at, c.day.MonthOf(at), start, end)
			}
		}
	}
}
