package bill

import "time"

// A Month holds the bytes that were counted in one billing month.
type Month struct {
	Name  string `json:"month"` // Name is as in [Day.MonthOf], such as 2026-12.
	Bytes uint64 `json:"bytes"`
}

// MonthOf returns the name of the calendar month that contains t, in UTC.
func MonthOf(t time.Time) string { return Day(1).MonthOf(t) }
