package view

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"time"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/tools/sheaf/internal/display"
)

// SignedSize formats a number of bytes that may be negative.
func SignedSize(n int64) string {
	if n < 0 {
		return "-" + display.Size(math.Abs(float64(n)))
	}
	return display.Size(float64(n))
}

// atLeast qualifies a forecast that is a low estimate.
func atLeast(early bool) string {
	if early {
		return "at least "
	}
	return ""
}

// countedSince qualifies bills that cover only a part of their month.
func countedSince(f *engine.FleetBill) string {
	if !f.Since.After(f.Start) {
		return ""
	}
	return "; counted since " + f.Since.UTC().Format("2006-01-02 15:04") + " UTC"
}

// WriteFleetBill writes the sum of all peers' bills. A month that has ended has no forecast.
func WriteFleetBill(w io.Writer, f *engine.FleetBill, ended bool) {
	used, forecast := display.Size(float64(f.Link)), display.Size(float64(f.Forecast))
	for _, c := range f.Costs {
		used += ", " + Money(c.Cost, bill.Tariff{Currency: c.Currency})
		forecast += ", " + Money(c.ForecastCost, bill.Tariff{Currency: c.Currency})
	}
	fmt.Fprintf(w, "  month %s, all peers: %s; saved %s%s", display.Escape(cmp.Or(f.Month, "unknown")), used, SignedSize(f.Saved), countedSince(f))
	if !ended && !f.End.IsZero() {
		fmt.Fprintf(w, "\n  forecast until %s: %s%s", f.End.UTC().Format(time.DateOnly), atLeast(f.Early), forecast)
	}
	if f.OverBudget > 0 {
		fmt.Fprintf(w, "; %s over budget", display.Count(uint64(f.OverBudget), "peer"))
	}
	fmt.Fprintln(w)
}

// writeBill writes a peer's bills for this month and the previous one.
func writeBill(w io.Writer, s *engine.Status, p *engine.PeerStatus) {
	if s.Bills == nil {
		return
	}
	if b := &p.Bill; b.Link > 0 && b.Month != "" {
		fmt.Fprintf(w, "  bill for %s: %s%s; forecast %s%s\n",
			display.Escape(b.Month), Monthly(b.Link, b.Tariff), countedSince(&s.Bills.Current), atLeast(b.Early), Priced(b.Forecast, b.Tariff))
	}
	if b := &p.PreviousBill; b.Link > 0 {
		fmt.Fprintf(w, "  bill for %s: %s%s\n", display.Escape(b.Month), Monthly(b.Link, b.Tariff), countedSince(&s.Bills.Previous))
	}
}

// addForecast warns of a forecast that exceeds its budget.
func (l *warnings) addForecast(subject string, forecast, budget uint64) {
	if budget > 0 && forecast > budget {
		l.add("%s: the month's forecast of %s exceeds the budget of %s", subject, display.Size(float64(forecast)), display.Size(float64(budget)))
	}
}
