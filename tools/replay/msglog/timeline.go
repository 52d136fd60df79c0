package msglog

import (
	"fmt"
	"math"
	"time"
)

const (
	// A log is suspected of beginning with retained messages if its first burstTime has at least
	// leastBurst messages on different topics. Counting stops at mostBurst.
	leastBurst, mostBurst = 10, 1000
	burstTime             = 250 * time.Millisecond
	// longGap is a silence that suggests a wrong time, or several recordings in one file.
	longGap = 24 * time.Hour
	// firstEpoch separates times since 1970 from times since the start of a recording.
	firstEpoch = 365 * 24 * time.Hour
)

// A timeline interprets the times of a log, and notices what makes them unreliable.
// Times are in microseconds since 1970.
type timeline struct {
	reading    int // reading is the index of the timestamp reading that applies.
	assumption string
	sorted     bool
	unmarked   bool // unmarked is set if times are ignored and the log has no retain flags.

	count         int
	first, latest int64
	ties          int
	fractions     bool
	gapLine       int
	burst         map[string]bool
	burstOver     bool
}

func (t *timeline) of(rec logRecord) int64 { return rec.Stamp.Readings[t.reading] }

// chooseReading decides how to interpret ambiguous times. It prefers the reading that stays valid for
// the most records. If both orders of day and month are valid throughout, it takes the one that makes
// the log shorter.
func (t *timeline) chooseReading(records []logRecord) {
	var valid [2]int
	var span [2]int64
	ambiguity := unambiguous
	for i := range valid {
		first, last := int64(math.MaxInt64), int64(0)
		for _, rec := range records {
			at := rec.Stamp.Readings[i]
			ambiguity = max(ambiguity, rec.Stamp.Ambiguity)
			if at == noReading {
				break
			}
			valid[i]++
			first = min(first, at)
			last = max(last, at)
		}
		span[i] = last - first
	}
	if valid[1] > valid[0] || (valid[1] == valid[0] && ambiguity == dayOrMonthFirst && span[1] < span[0]) {
		t.reading = 1
	}
	switch {
	case ambiguity == dayOrMonthFirst && valid[0] == valid[1]:
		t.assumption = fmt.Sprintf("dates such as 01/02/2026 were read with the %s first; 2026-01-31 is unambiguous",
			[...]string{"day", "month"}[t.reading])
	case ambiguity == daysOrSeconds && t.reading == 0:
		t.assumption = `the times were read as a spreadsheet's days; if they are seconds, name the column "time_s"`
	}
}

// advance returns the time of the next record in sorted order.
func (t *timeline) advance(rec logRecord) (time.Time, error) {
	at := t.of(rec)
	t.count++
	if t.count == 1 {
		t.first = at
		t.latest = at
		t.burst = map[string]bool{}
		if rec.Stamp.Unitless && at < firstEpoch.Microseconds() {
			t.assumption = `the times were read as seconds; for another unit, use a name such as "time_ms"`
		}
	} else if at == t.latest {
		t.ties++
	}
	switch step := time.Duration(at-t.latest) * time.Microsecond; {
	case step < -maxStepBack:
		return time.Time{},
			fmt.Errorf("the time goes back by %v, and the log is too long to sort in memory; sort it by time", -step)
	case step > longGap && t.gapLine == 0:
		t.gapLine = rec.Line
	}
	t.latest = max(t.latest, at)
	t.fractions = t.fractions || at%1e6 != 0
	t.burstOver = t.burstOver || rec.Marked || at-t.first > burstTime.Microseconds() ||
		t.burst[rec.Topic] || len(t.burst) == mostBurst
	if !t.burstOver {
		t.burst[rec.Topic] = true
	}
	return time.UnixMicro(t.latest).UTC(), nil
}

func (t *timeline) notes() (all []string) {
	add := func(applies bool, format string, args ...any) {
		if applies {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	add(t.assumption != "", "%s", t.assumption)
	add(t.sorted, "the messages were sorted by time")
	add(t.ties > 0 && !t.fractions,
		"the times are whole seconds or coarser, so messages replay in bursts, which overstates the savings; --rate spreads them")
	add(t.gapLine > 0, "more than a day passes before the message in line %d; check its time", t.gapLine)
	add(len(t.burst) >= leastBurst,
		"the log starts with a burst on %d topics; "+
			"if those are retained messages, they overstate the savings; record with mosquitto_sub -R",
		len(t.burst))
	add(t.unmarked, "the log does not mark retained messages, which overstate the savings unless mosquitto_sub had -R")
	return all
}
