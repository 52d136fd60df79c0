package ledger

import (
	"cmp"
	"log/slog"
	"slices"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// linkAlarms remembers which warnings about the whole link's budget have been logged.
type linkAlarms struct {
	percent  uint64     // percent is the threshold that was last logged.
	forecast bill.Month // forecast identifies the month and the budget whose forecast was last logged.
}

// raise warns once when the forecast exceeds the budget, once at 80 % of the budget and once at 100 %.
// The month may be nil.
func (a *linkAlarms) raise(log *slog.Logger, m *status.Month) {
	if m == nil {
		return
	}
	budget := m.Tariff.Budget
	var reached uint64
	for _, percent := range []uint64{80, 100} {
		if budget > 0 && 100*m.Bytes >= percent*budget {
			reached = percent
		}
	}
	if reached > a.percent {
		log.Warn("monthly budget threshold reached; traffic is not limited",
			"percent", reached, "bytes", m.Bytes, "budget", budget)
	}
	a.percent = reached
	if id := (bill.Month{Name: m.Name, Bytes: budget}); m.Bytes < budget &&
		m.Forecast.Bytes > budget && id != a.forecast {
		a.forecast = id
		log.Warn("the forecast exceeds the monthly budget; traffic is not limited",
			"bytes", m.Bytes, "forecast", m.Forecast.Bytes, "budget", budget)
	}
}

// An alarm says how far a peer is over its budget.
type alarm uint8

const (
	noAlarm alarm = iota
	forecastAlarm
	usedUpAlarm
)

// maxWarnings is the number of peers that one update names in the log. Another line counts the rest.
const maxWarnings = 10

type warning struct {
	peer string
	bill status.Bill
}

// raiseAlarms returns the peers whose alarm is higher than before in this month.
func (s *sheet) raiseAlarms(now time.Time) (all []*warning) {
	for name, e := range s.Peers {
		if e.Counts[current].Budget == 0 || e.warned == usedUpAlarm {
			continue
		}
		b := s.billOf(e, current, now)
		level := forecastAlarm
		if b.Link > b.Budget {
			level = usedUpAlarm
		}
		if b.OverBudget && level > e.warned {
			all = append(all, &warning{name, b})
			e.warned = level
		}
	}
	return all
}

// logWarnings names the peers that exceed their budgets by the most bytes.
func (l *Ledger) logWarnings(all []*warning) {
	slices.SortFunc(all, func(a, b *warning) int {
		return cmp.Compare(b.bill.Forecast-b.bill.Budget, a.bill.Forecast-a.bill.Budget)
	})
	for _, w := range all[:min(len(all), maxWarnings)] {
		message := "a peer's forecast exceeds its monthly budget; traffic is not limited"
		if w.bill.Link > w.bill.Budget {
			message = "a peer has used up its monthly budget; traffic is not limited"
		}
		l.log.Warn(message, "peer", w.peer, "bytes", w.bill.Link, "forecast", w.bill.Forecast, "budget", w.bill.Budget)
	}
	if more := len(all) - maxWarnings; more > 0 {
		l.log.Warn("more peers' forecasts exceed their monthly budgets; run: sheaf peer list --over-budget",
			"peers", more)
	}
}
