package billing

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// billOf returns an entry's bill for the current or the previous month.
func (s *sheet) billOf(e *entry, index int, now time.Time) status.Bill {
	m, c := &s.Months[index], &e.Counts[index]
	if index == previous && m.Name == "" {
		return status.Bill{}
	}
	u := status.Usage{Link: c.Link, Plain: c.Plain, Saved: int64(c.Plain - c.Link), Forecast: c.Link}
	switch {
	case index == previous || !e.present:
	case m.contains(now):
		more, early := e.Rate.over(m.End.Sub(now))
		u.Forecast, u.Early = u.Link+more, early
	default: // The clock is wrong, so the rest of the month is unknown.
		u.Early = true
	}
	return status.Bill{
		Month: m.Name, Usage: u, Tariff: c.Tariff, Cost: c.Of(u.Link).Money, ForecastCost: c.Of(u.Forecast).Money,
		// A removed peer needs no attention, but last month's bill stays as it was.
		OverBudget: c.Budget > 0 && u.Forecast > c.Budget && (e.present || index == previous),
	}
}

// sum adds up the bills of the current or the previous month.
func (s *sheet) sum(index int, now time.Time) status.FleetBill {
	m := &s.Months[index]
	f := status.FleetBill{Month: m.Name, Start: m.Start, End: m.End, Since: m.Since}
	var early uint64
	costs := map[string]*status.FleetCost{}
	for _, e := range s.Peers {
		b := s.billOf(e, index, now)
		f.Link, f.Plain, f.Saved, f.Forecast = f.Link+b.Link, f.Plain+b.Plain, f.Saved+b.Saved, f.Forecast+b.Forecast
		if b.Early {
			early += b.Forecast
		}
		if b.OverBudget {
			f.OverBudget++
		}
		if b.Currency == "" || b.Link == 0 && !e.present {
			continue
		}
		c := costs[b.Currency]
		if c == nil {
			c = &status.FleetCost{Currency: b.Currency}
			costs[b.Currency] = c
		}
		c.Cost, c.ForecastCost = c.Cost+b.Cost, c.ForecastCost+b.ForecastCost
	}
	f.Early = early > f.Forecast/10 // One new site does not make a large fleet's forecast uncertain.
	for _, c := range costs {
		f.Costs = append(f.Costs, *c)
	}
	slices.SortFunc(f.Costs, func(a, b status.FleetCost) int { return cmp.Compare(a.Currency, b.Currency) })
	return f
}

// Bills returns the sums over all present and removed peers.
func (l *Ledger) Bills() *status.Bills {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &status.Bills{Current: l.sheet.sum(current, l.now), Previous: l.sheet.sum(previous, l.now)}
	switch {
	case l.fault != "" || !l.stored: // Where nobody has asked for bills, the clock does not matter.
		b.Fault = l.fault
	case !bill.ClockIsSet(l.now):
		b.Fault = "the clock is not set, so there is no forecast"
	case !l.sheet.Months[current].contains(l.now):
		b.Fault = "the clock was set back to " + l.now.UTC().Format(time.DateOnly) + ", so there is no forecast"
	}
	return b
}

// Removed returns a row for each former peer whose bills are still kept.
func (l *Ledger) Removed() (rows []status.PeerSummary) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, e := range l.sheet.Peers {
		if !e.present {
			rows = append(rows, status.PeerSummary{
				Name: name, State: status.StateRemoved, Heard: e.Heard, Allowed: []netip.Prefix{},
				Bill: l.sheet.billOf(e, current, l.now), PreviousBill: l.sheet.billOf(e, previous, l.now),
			})
		}
	}
	return rows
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
func (s *sheet) raiseAlarms(now time.Time) (all []warning) {
	for name, e := range s.Peers {
		if e.Counts[current].Budget == 0 || e.warned == usedUpAlarm {
			continue
		}
		b, level := s.billOf(e, current, now), forecastAlarm
		if b.Link > b.Budget {
			level = usedUpAlarm
		}
		if b.OverBudget && level > e.warned {
			all, e.warned = append(all, warning{name, b}), level
		}
	}
	return all
}

// logWarnings names the peers that exceed their budgets by the most bytes.
func (l *Ledger) logWarnings(all []warning) {
	slices.SortFunc(all, func(a, b warning) int {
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
		l.log.Warn("more peers are over their monthly budgets; run: sheaf peer list --over-budget", "peers", more)
	}
}
