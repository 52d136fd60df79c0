package bill

import (
	"path/filepath"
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

// The book has 100 bytes from April and 10 from May. The days are set on 20 May.
func TestSetDay(t *testing.T) {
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
		b, err := Open(path, date("2030-04-02"))
		must(t, err)
		b.Count(date("2030-04-02"), 100)
		b.Count(now, 110)
		b.Keep(Savings{Month: Period{Name: "2030-05", Since: date(c.since)}})
		for _, day := range c.days {
			b.SetDay(day, now)
		}
		if is, was := b.Count(now, 110); is != c.is || was != c.was {
			t.Errorf("%s: %v after %v", name, is, was)
		}
		must(t, b.Close())
		if m, err := Read(path, now); err != nil || m != c.is {
			t.Errorf("%s: the file has %v, %v", name, m, err)
		}
	}
}

func TestMonthEndsOnTheBillingDay(t *testing.T) {
	b, _ := savedBook(t)
	b.SetDay(31, may)
	b.Count(date("2030-05-31").Add(-1), 1005)
	if is, was := b.Count(date("2030-05-31"), 1012); is != (Month{"2030-05-31", 7}) || was != (Month{"2030-04-30", 1005}) {
		t.Errorf("the current and previous months are %v and %v, want 7 bytes since May 31 and 1005 since April 30", is, was)
	}
}
