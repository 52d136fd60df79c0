package replay

import (
	"math"
	"time"

	"sheaf/tools/replay/forecast"
	"sheaf/tools/replay/msglog"
)

// limits checks one reading of an input. The survey refuses a file before its replay begins. The replay checks again,
// because the survey sees only the start of a pipe.
type limits struct {
	census *forecast.Census
	// boundsSpan is set if a forecast is made, which simulates all idle time.
	boundsSpan bool
	first      time.Time
}

func (r *runner) newLimits() *limits {
	return &limits{census: forecast.NewCensus(r.forecast.Rule), boundsSpan: r.makesForecast()}
}

// makesForecast reports whether the command needs a month.
func (r *runner) makesForecast() bool {
	return !r.framesOnly && (!r.opts.check || r.opts.hasBudgetCheck())
}

// checkSurvey checks the span of the surveyed times. They have none if they go back and forth.
func (l *limits) checkSurvey(f gapFinding) error {
	if !l.boundsSpan || f.IsDisordered {
		return nil
	}
	return forecast.CheckSpan(time.Duration(min(f.Seconds, math.MaxUint32) * float64(time.Second)))
}

// checkTime takes the corrected time of the next record, which is zero if the record has none.
func (l *limits) checkTime(at time.Time) error {
	if !l.boundsSpan || at.IsZero() {
		return nil
	}
	if l.first.IsZero() {
		l.first = at
	}
	return forecast.CheckSpan(at.Sub(l.first))
}

// checkMessage takes the next message, with its corrected time.
func (l *limits) checkMessage(m msglog.Message) error {
	if err := l.checkTime(m.Time); err != nil {
		return err
	}
	return l.census.Add(m)
}
