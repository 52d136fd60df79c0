package msglog

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sheaf/internal/base/lazyregexp"
)

// maxSeconds is the latest time that a pcap file can hold.
const maxSeconds = 1<<32 - 1

// maxTime bounds the text of a time.
const maxTime = 80

// A timestamp is a logged time. Some have two readings, and only the whole log shows which is meant.
type timestamp struct {
	// Readings are in microseconds since 1970, or noReading. An unambiguous time has two equal ones.
	Readings  [2]int64
	Ambiguity timeAmbiguity
	// Unitless marks a number that was taken for seconds because nothing states its unit.
	Unitless bool
}

// noReading marks a reading that is impossible, such as month 13.
const noReading = -1

// A timeAmbiguity says what the two readings of a timestamp are.
type timeAmbiguity uint8

const (
	unambiguous     timeAmbiguity = iota
	dayOrMonthFirst               // The date is like 01/02/2026.
	daysOrSeconds                 // The number may be a spreadsheet's date, in days since 1899-12-30.
)

func exactly(micros int64) timestamp { return timestamp{Readings: [2]int64{micros, micros}} }

// undatedYear is given to times without a year. It is a leap year, and clearly not the real one.
const undatedYear = 1972

// A clock parses the times of one log.
type clock struct {
	notes *notes
	// previous is the last time that lacked a date or a year. The next one is placed near it.
	previous time.Time
	// These describe the steps between times without a date: their sum, and the longest in each direction.
	elapsed, longestForward, longestBack time.Duration
}

// doubts returns the cause and the remedy if times without a date seem to belong to several days, which would then
// be replayed on top of each other. A log may have the newest message first.
func (c *clock) doubts() []string {
	const summerTime = time.Hour
	step := c.longestBack
	if c.elapsed < 0 {
		step = c.longestForward
	}
	if step <= summerTime {
		return nil
	}
	return []string{fmt.Sprintf("the times have no date and jump by %v against their order, so they may belong to several days; "+
		"name the date with --fields date=NAME, or add --fields date= if they belong to one day", step.Round(time.Second))}
}

func (c *clock) stamp(f *fields) (timestamp, error) {
	v := f.values[roleTime]
	date := strings.TrimSpace(f.values[roleDate].text)
	text := strings.TrimSpace(v.text)
	if text == "" {
		v = f.values[roleDate]
		text = date
		date = ""
	}
	if text == "" {
		return timestamp{}, fmt.Errorf("%w: give the messages per second with --rate, or %s", errNoTime,
			cmp.Or(f.untimed, "name the field that has the time with --fields time=NAME"))
	}
	if date != "" && onlyClock().MatchString(text) {
		text = plainDate(date) + " " + text
	}
	s, err := c.parse(text, v.unit, f.spreadsheet)
	if err != nil {
		return s, fmt.Errorf("bad time %.40q: %w; name another field with --fields time=NAME, or give the messages per second with --rate",
			text, err)
	}
	return s, nil
}

// These three days begin the years 2000, 2100 and 1970 in a spreadsheet.
const (
	firstDay = 36526
	lastDay  = 73051
	unixDay  = 25569
)

// plainDate undoes what a spreadsheet does to a date: it saves the number of the day, or appends midnight.
func plainDate(date string) string {
	if day, err := strconv.Atoi(date); err == nil && day >= firstDay && day < lastDay {
		return time.Unix(0, 0).UTC().AddDate(0, 0, day-unixDay).Format(time.DateOnly)
	}
	return anyClock().ReplaceAllString(date, "")
}

var errNoTime = errors.New("no time")

var errTime = errors.New("expected a number since 1970, or a time such as 2026-01-31 09:00:00.250, before the year 2106")

func (c *clock) parse(text string, unit time.Duration, spreadsheet bool) (s timestamp, err error) {
	if len(text) > maxTime {
		return s, errTime
	}
	if n, notNumber := parseNumber(text); notNumber == nil {
		s, err = c.fromNumber(text, n, unit, spreadsheet)
	} else if d, notDuration := time.ParseDuration(strings.ReplaceAll(text, " ", "")); notDuration == nil {
		s = exactly(d.Microseconds())
	} else {
		s, err = c.fromCalendar(text)
	}
	for i, r := range s.Readings {
		if r < 0 || r > maxSeconds*1e6 {
			s.Readings[i] = noReading
		}
	}
	if err == nil && s.Readings == [2]int64{noReading, noReading} {
		err = errTime
	}
	return s, err
}

var (
	// grouped matches a number with thousands separators. A number with a single separator matches only
	// if it also has a fraction.
	grouped        = lazyregexp.New(`^(\d{1,3}(?:,\d{3}){2,}|\d{1,3}(?:\.\d{3}){2,}|\d{1,3}(?:[ '\x{a0}\x{202f}]\d{3})+)([.,]\d+)?$|^(\d{1,3},\d{3})(\.\d+)$|^(\d{1,3}\.\d{3})(,\d+)$`)
	maybeGrouped   = lazyregexp.New(`^[1-9]\d{0,2},\d{3}$`)
	roundedByExcel = lazyregexp.New(`^\d([.,]\d{1,7})?E\+(09|1\d)$`)
)

// parseNumber accepts a decimal comma and thousands separators.
func parseNumber(text string) (float64, error) {
	if text == "" || strings.Contains(text, ":") {
		return 0, strconv.ErrSyntax
	}
	if n, err := strconv.ParseFloat(text, 64); err == nil {
		return n, nil
	}
	if m := grouped().FindStringSubmatch(text); m != nil {
		text = strings.Join(strings.FieldsFunc(m[1]+m[3]+m[5], func(r rune) bool { return r < '0' || r > '9' }), "") +
			m[2] + m[4] + m[6]
	}
	return strconv.ParseFloat(strings.Replace(text, ",", ".", 1), 64)
}

// epochUnits holds the smallest number that is interpreted in each unit. Each of these numbers means
// March 1973.
var epochUnits = []struct {
	from float64
	unit time.Duration
	name string
}{
	{1e17, time.Nanosecond, "nanoseconds"},
	{1e14, time.Microsecond, "microseconds"},
	{1e11, time.Millisecond, "milliseconds"},
}

func (c *clock) fromNumber(text string, n float64, unit time.Duration, spreadsheet bool) (timestamp, error) {
	const firstEpoch = 1e8
	micros := func(n float64, unit time.Duration) int64 {
		n *= float64(unit) / 1e3
		if n >= 0 && n <= maxSeconds*1e6 {
			return int64(math.Round(n))
		}
		return noReading
	}
	if spreadsheet && roundedByExcel().MatchString(text) {
		return timestamp{}, errors.New("a spreadsheet has rounded it; format the column as a number and save it again")
	}
	if strings.Contains(text, ",") && maybeGrouped().MatchString(text) {
		c.notes.add("the comma in times such as 1,250 was read as a decimal comma")
	}
	if unit != 0 {
		return exactly(micros(n, unit)), nil
	}
	for _, e := range epochUnits {
		if n >= e.from {
			c.notes.add("the times were read as " + e.name + " since 1970")
			return exactly(micros(n, e.unit)), nil
		}
	}
	s := exactly(micros(n, time.Second))
	s.Unitless = true
	if spreadsheet && n < firstEpoch {
		s.Ambiguity = daysOrSeconds
		s.Readings[0] = noReading
		if n >= firstDay && n < lastDay {
			s.Readings[0] = micros(math.Round((n-unixDay)*86400e3), time.Millisecond)
		}
	}
	return s, nil
}

const clockPattern = `(\d{1,2}):(\d\d)(?::(\d\d))?(?:[.,:](\d{1,9}))?[\s\x{a0}\x{202f}]*(?:([AaPp])\.?[Mm]\b\.?)?` +
	// Some versions of mosquitto print both a Z and an offset. Go and JavaScript append the zone's name.
	` ?(?:[Zz]|UTC|GMT)? ?(?:([+-])(\d\d?):?(\d\d)?)?(?: ?[A-Z]{1,4}T\b| UTC| \(.*\))?`

var (
	anyClock    = lazyregexp.New(clockPattern)
	onlyClock   = lazyregexp.New(`^` + clockPattern + `$`)
	compactISO  = lazyregexp.New(`^(\d{4})(\d\d)(\d\d)[T_ -](\d\d)(\d\d)(\d\d)`)
	compactDate = lazyregexp.New(`^((?:19|20)\d\d)(\d\d)(\d\d)$`)
	dateToken   = lazyregexp.New(`\d+|\pL+`)

	months   = strings.Fields("jan feb mar apr may jun jul aug sep oct nov dec")
	weekdays = strings.Fields("mon tue wed thu fri sat sun")
)

// fromCalendar parses a time of day with an optional date before or around it. A time without
// an offset is taken as UTC, because only the differences between times matter.
func (c *clock) fromCalendar(text string) (timestamp, error) {
	if !strings.Contains(text, ":") {
		text = compactISO().ReplaceAllString(text, "$1-$2-$3 $4:$5:$6")
	}
	m := anyClock().FindStringSubmatch(text)
	if m == nil {
		return timestamp{}, errTime
	}
	number := func(i int) time.Duration { n, _ := strconv.Atoi(m[i]); return time.Duration(n) }
	hour := number(1)
	minute := number(2)
	second := number(3)
	period := 24 * time.Hour
	if m[3] == "" && m[4] != "" { // A spreadsheet shows a time with a fraction as 30:14.2.
		second = minute
		minute = hour
		hour = 0
		period = time.Hour
	}
	if hour > 23 || minute > 59 || second > 60 || (m[5] != "" && hour > 12) {
		return timestamp{}, errTime
	}
	if m[5] != "" {
		hour %= 12
		if strings.EqualFold(m[5], "p") {
			hour += 12
		}
	}
	offset := number(7)*time.Hour + number(8)*time.Minute
	if m[6] == "-" {
		offset = -offset
	}
	fraction, _ := strconv.Atoi((m[4] + "000000000")[:9])
	sinceMidnight := hour*time.Hour + minute*time.Minute + second*time.Second + time.Duration(fraction) - offset

	date := strings.TrimSpace(strings.Replace(text, m[0], " ", 1))
	switch {
	case date != "" && period == time.Hour:
		return timestamp{}, errTime
	case date != "":
		return c.onDate(date, sinceMidnight)
	case period == time.Hour:
		c.notes.add("times such as 30:14.2 were read as minutes and seconds, with gaps of under 30 minutes")
	default:
		c.notes.add("the times have no date, so gaps were taken to be under 12 hours")
	}
	t := time.Date(undatedYear, 1, 1, 0, 0, 0, 0, time.UTC).Add(sinceMidnight)
	if !c.previous.IsZero() {
		t = t.Add(c.previous.Sub(t).Round(period))
		step := t.Sub(c.previous)
		c.elapsed += step
		c.longestForward = max(c.longestForward, step)
		c.longestBack = max(c.longestBack, -step)
	}
	c.previous = t
	return exactly(t.UnixMicro()), nil
}

func (c *clock) onDate(date string, sinceMidnight time.Duration) (timestamp, error) {
	var n []int
	month := 0
	date = compactDate().ReplaceAllString(date, "$1-$2-$3")
	for _, token := range dateToken().FindAllString(strings.ToLower(date), -1) {
		name := token[:min(3, len(token))]
		if i, err := strconv.Atoi(token); err == nil {
			n = append(n, i)
		} else if i := slices.Index(months, name); i >= 0 {
			month = i + 1
		} else if token != "t" && token != "at" && !slices.Contains(weekdays, name) {
			return timestamp{}, errTime
		}
	}
	on := func(year, month, day int) int64 {
		if year < 100 {
			year += 2000
		}
		t := time.Date(year, time.Month(month), day, 0, 0, 0, 0, time.UTC)
		if year > 9999 || int(t.Month()) != month || t.Day() != day {
			return noReading
		}
		return t.Add(sinceMidnight).UnixMicro()
	}
	switch {
	case month != 0 && len(n) == 1:
		year := undatedYear
		if !c.previous.IsZero() {
			year = c.previous.Year() + int(math.Round(float64(int(c.previous.Month())-month)/12))
		}
		c.previous = time.Date(year, time.Month(month), 1, 0, 0, 0, 0, time.UTC)
		return exactly(on(year, month, n[0])), nil
	case month != 0 && len(n) == 2 && n[0] > 31:
		return exactly(on(n[0], month, n[1])), nil
	case month != 0 && len(n) == 2:
		return exactly(on(n[1], month, n[0])), nil
	case month != 0 || len(n) != 3:
		return timestamp{}, errTime
	case n[0] > 31:
		return exactly(on(n[0], n[1], n[2])), nil
	case strings.Contains(date, "."):
		return exactly(on(n[2], n[1], n[0])), nil
	}
	return timestamp{Readings: [2]int64{on(n[2], n[1], n[0]), on(n[2], n[0], n[1])}, Ambiguity: dayOrMonthFirst}, nil
}
