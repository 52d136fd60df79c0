package msglog

import (
	"strings"

	"sheaf/internal/base/lazyregexp"
)

// A timeKind says what a value shows about a time by its form alone.
type timeKind int

const (
	noTime timeKind = iota
	dateAndClock
	dateOnly // A spreadsheet may append midnight to a date.
	clockOnly
	epochNumber
)

// A number is taken for a time since 1970 if it lies in the years 2001 to 2049, in seconds or one of the epochUnits.
const earliestEpoch, latestEpoch = 1e9, 2.5e9

var (
	midnight = lazyregexp.New(`[ T]0?0:00(:00(\.0+)?)?Z?$`)
	// versionNumber matches text such as 1.2.10, which would otherwise pass as a date.
	versionNumber = lazyregexp.New(`^(\d\.\d\d?|\d\d\.\d)\.\d\d?$|^\d\d\.\d\d\.\d$`)
)

func timeKindOf(text string) timeKind {
	text = strings.TrimSpace(text)
	if len(text) > maxTime || !strings.ContainsAny(text, "0123456789") {
		return noTime
	}
	if isDate(midnight().ReplaceAllString(text, "")) {
		return dateOnly
	}
	if n, err := parseNumber(text); err == nil {
		for _, perSecond := range []float64{1, 1e3, 1e6, 1e9} {
			if n >= earliestEpoch*perSecond && n < latestEpoch*perSecond {
				return epochNumber
			}
		}
		return noTime
	}

	hasClock := strings.Contains(text, ":") || compactISO().MatchString(text) // A duration such as 5s has none.
	switch {
	case !hasClock || !isTime(text):
		return noTime
	case onlyClock().MatchString(text):
		return clockOnly
	}
	return dateAndClock
}

// timeOf returns the microseconds by which a value is ordered among those of its timeKind.
func timeOf(text string) int64 {
	text = strings.TrimSpace(text)
	if isDate(text) {
		text += " 12:00"
	}
	s, _ := (&clock{notes: new(notes)}).parse(text, 0, false) // Every timeKind is valid.
	if s.Readings[0] == noReading {
		return s.Readings[1]
	}
	return s.Readings[0]
}

func isDate(text string) bool {
	return !strings.Contains(text, ":") && !versionNumber().MatchString(text) && isTime(text+" 12:00")
}
