package ledger

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/bill"
	"sheaf/engine/status"
)

// saved returns the bytes that did not have to cross the link. It is negative if the tunnel added bytes.
func (v volume) saved() int64 { return int64(v.Plain - v.Link) }

// billOf returns an entry's bill for the current or the previous month.
func (s *sheet) billOf(e *entry, index int, now time.Time) status.Bill {
	m := &s.Months[index]
	c := &e.Counts[index]
	if index == previous && m.Name == "" {
		return status.Bill{}
	}
	u := status.Usage{Link: c.Link, Plain: c.Plain, Saved: c.saved(), Forecast: c.Link}
	var perMonth uint64
	switch {
	case index == previous || !e.present:
	case m.Contains(now):
		more, early := e.Rate.over(m.End.Sub(now))
		u.Forecast = u.Link + more
		u.Early = early
		u.Pending = early && e.Rate.Age < minBasis
		if !u.Pending {
			perMonth, _ = e.Rate.over(30 * oneDay)
		}
	default: // The clock is wrong, so the rest of the month is unknown.
		u.Early = true
		u.Pending = true
	}
	return status.Bill{
		Month:        m.Name,
		Usage:        u,
		Rate:         perMonth,
		Tariff:       c.Tariff,
		Cost:         c.Of(u.Link).Money,
		ForecastCost: c.Of(u.Forecast).Money,
		// A removed peer needs no attention, but last month's bill stays as it was.
		OverBudget: c.Budget > 0 && u.Forecast > c.Budget && (e.present || index == previous),
	}
}

// sum adds up the bills of the current or the previous month. The tariff is the gateway's own.
func (s *sheet) sum(index int, now time.Time, tariff bill.Tariff) status.FleetBill {
	m := &s.Months[index]
	r := &s.Rest[index]
	f := status.FleetBill{
		Month: m.Name, Start: m.Start, End: m.End, Since: cmp.Or(r.PeersSince, m.Since),
		Unidentified: r.Unidentified, CarriedOver: r.CarriedOver.Link, TotalSaved: s.total(index).saved(),
	}
	var early uint64
	var active, pending int
	costs, removedCosts := costSums{}, costSums{}
	for _, e := range s.Peers {
		b := s.billOf(e, index, now)
		f.Link += b.Link
		f.Plain += b.Plain
		f.Saved += b.Saved
		f.Forecast += b.Forecast
		if b.Early {
			early += b.Forecast
		}
		if b.Forecast > 0 && e.present {
			active++
		}
		if b.Pending {
			pending++
		}
		if b.OverBudget {
			f.OverBudget++
		}
		if b.Link > 0 && !e.present {
			f.Removed.Peers++
			f.Removed.Link += b.Link
			removedCosts.add(&b)
		}
		if b.Currency == "" || (b.Link == 0 && !e.present) {
			continue
		}
		if b.Link > 0 && (b.Currency != tariff.Currency || b.PerGB != tariff.PerGB) {
			f.HasOwnPrices = true
		}
		costs.add(&b)
	}
	f.Early = early > f.Forecast/10 // One new site does not make a large fleet's forecast uncertain.
	f.Pending = pending > active/10 || (index == current && f.Forecast == 0)
	f.Costs = costs.sorted()
	f.Removed.Costs = removedCosts.sorted()
	return f
}

// costSums holds the sum of some bills for each currency.
type costSums map[string]status.FleetCost

// add adds a bill, unless it has no price.
func (s costSums) add(b *status.Bill) {
	if b.Currency == "" {
		return
	}
	c := s[b.Currency]
	c.Currency = b.Currency
	c.Cost += b.Cost
	c.ForecastCost += b.ForecastCost
	c.SavedCost += b.Of(b.Plain).Money - b.Cost
	s[b.Currency] = c
}

// sorted returns the sums in the alphabetical order of their currencies.
func (s costSums) sorted() (all []status.FleetCost) {
	for _, currency := range slices.Sorted(maps.Keys(s)) {
		all = append(all, s[currency])
	}
	return all
}

// A Report holds the views of a ledger at one moment. They agree with each other.
type Report struct {
	// Bills has the sums over all present and removed peers, and the rest.
	Bills *status.Bills
	// Month has the cost of the total. It is nil without a month file.
	Month *status.Month
	// Saved has the totals of the day and the month.
	Saved bill.Savings
}

// Report returns the ledger's sums and totals.
func (l *Ledger) Report() Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	b := &status.Bills{
		Current:  l.sheet.sum(current, l.now, l.tariff),
		Previous: l.sheet.sum(previous, l.now, l.tariff),
	}
	if l.stored { // Where nobody has asked for bills, the clock does not matter.
		b.Fault = cmp.Or(l.fault, l.clockFault())
	}
	return Report{Bills: b, Month: l.month(b), Saved: bill.Savings{Today: l.today, Month: l.thisMonth()}}
}

// month returns the cost of the total, or nil without a month file. The caller holds mu.
func (l *Ledger) month(bills *status.Bills) *status.Month {
	if !l.hasMonth {
		return nil
	}
	t := l.totals()
	peers := &bills.Current
	m := &status.Month{
		Tariff:    l.tariff,
		MonthCost: status.MonthCost{Name: t.Current.Name, Cost: l.tariff.Of(t.Current.Bytes)},
		Previous:  status.MonthCost{Name: t.Previous.Name, Cost: l.tariff.Of(t.Previous.Bytes)},
		Forecast:  l.tariff.Of(t.Current.Bytes + peers.Forecast - peers.Link),
		Fault:     cmp.Or(l.monthFault, l.clockFault()),
	}

	if peers.HasOwnPrices {
		sum := costIn(l.tariff.Currency, peers)
		m.Money = sum.Cost
		m.Forecast.Money = sum.ForecastCost
	}
	if bills.Previous.HasOwnPrices {
		m.Previous.Money = costIn(l.tariff.Currency, &bills.Previous).Cost
	}
	if !l.believesClock() {
		m.Forecast = bill.Cost{}
	}
	return m
}

// costIn returns the sum of the bills in one currency, which is zero if there are none.
func costIn(currency string, f *status.FleetBill) status.FleetCost {
	for _, c := range f.Costs {
		if c.Currency == currency {
			return c
		}
	}
	return status.FleetCost{}
}

// clockFault explains why the clock is not believed, or returns "". The caller holds mu.
func (l *Ledger) clockFault() string {
	switch {
	case !bill.ClockIsSet(l.now):
		return "the clock is not set, so there is no forecast"
	case !l.believesClock():
		return "the clock was set back to " + l.now.UTC().Format(time.DateOnly) + ", so there is no forecast"
	}
	return ""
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
