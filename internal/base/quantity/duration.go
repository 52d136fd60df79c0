package quantity

import (
	"fmt"
	"math/big"
	"strings"
	"time"
	"unicode"
)

// ParseDuration parses what [time.ParseDuration] does, and also spellings such as "25 s", "1min",
// "1d" and "1 hour 30 minutes". A day has 24 hours and a year 365 days. Only zero needs no unit.
func ParseDuration(s string) (time.Duration, error) {
	rest := strings.TrimSpace(s)
	if d, err := time.ParseDuration(rest); err == nil {
		return d, nil
	}
	var sum big.Int
	for more := true; more; more = rest != "" {
		var number, name string
		number, rest = CutNumber(rest)
		name, rest = cutWhile(rest, unicode.IsLetter)
		unit := durationUnit(name)
		switch {
		case number == "" || unit == 0:
			return 0, fmt.Errorf(`%q is not a duration: expected a number with its unit (ms, s, min, h or d), like "5ms" or "2s"`, s)
		case name == "M": // To systemd and Grafana this is a month.
			return 0, fmt.Errorf("%q is ambiguous, because M can mean minutes or months: write min or d", s)
		}
		term, err := scale(number, int64(unit), "1 ns")
		if err != nil {
			return 0, err
		}
		if !sum.Add(&sum, term).IsInt64() {
			return 0, fmt.Errorf("%q is too long", s)
		}
	}
	return time.Duration(sum.Int64()), nil
}

// durationUnit returns the length of a unit, or 0 if it is unknown.
func durationUnit(name string) time.Duration {
	switch strings.ToLower(name) {
	case "ns", "nsec", "nanosecond", "nanoseconds":
		return time.Nanosecond
	case "us", "\u00b5s", "\u03bcs", "usec", "microsecond", "microseconds":
		return time.Microsecond
	case "ms", "msec", "msecs", "millisecond", "milliseconds":
		return time.Millisecond
	case "s", "sec", "secs", "second", "seconds":
		return time.Second
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour
	case "d", "day", "days":
		return 24 * time.Hour
	case "w", "week", "weeks":
		return 7 * 24 * time.Hour
	case "y", "year", "years":
		return 365 * 24 * time.Hour
	}
	return 0
}

// ParseByteRate parses bytes per second, written as a size with or without "/s".
func ParseByteRate(s string) (int64, error) {
	size, period := CutPer(s)
	if period != "" && durationUnit(period) != time.Second {
		return 0, fmt.Errorf(`%q is not a rate like "10 MB/s"`, s)
	}
	return ParseSize(size)
}
