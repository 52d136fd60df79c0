package view

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
)

// maxSetupLoss is the largest loss in bytes that a few joins and handshakes explain.
const maxSetupLoss = 100_000

// Saved formats a month's savings. An early loss gets no figure if it may only be the tunnel's set-up.
func Saved(u status.Usage) string {
	if u.Saved < 0 && (u.Pending || (u.Early && u.Saved >= -maxSetupLoss)) {
		return "nothing yet"
	}
	return signedSize(float64(u.Saved))
}

// qualifyForecast marks the figures of a forecast that is early, and replaces those of one that is pending.
func qualifyForecast(figures string, u status.Usage) string {
	switch {
	case u.Pending:
		return "not known yet"
	case u.Early:
		return figures + " (early estimate)"
	}
	return figures
}

// countedSince qualifies bills that cover only a part of their month.
func countedSince(f *status.FleetBill) string {
	if !f.Since.After(f.Start) {
		return ""
	}
	return "; counted since " + f.Since.UTC().Format("2006-01-02 15:04") + " UTC"
}

// WriteFleetBill writes the sum of all peers' bills. A month that has ended has no forecast.
func WriteFleetBill(w io.Writer, f *status.FleetBill, ended bool) {
	used := pricedByBills(f.Link, f, costSoFar)
	forecast := pricedByBills(f.Forecast, f, forecastCost)
	total := f.Usage
	total.Saved = f.TotalSaved
	fmt.Fprintf(w, "  month %s, all peers: %s; saved %s%s",
		display.Escape(cmp.Or(f.Month, "unknown")), used, Saved(total), countedSince(f))
	if !ended && !f.End.IsZero() {
		fmt.Fprintf(w, "\n  forecast until %s: %s",
			f.End.UTC().Format(time.DateOnly), qualifyForecast(forecast, f.Usage))
	}
	switch over := display.Count(uint64(f.OverBudget), "peer"); {
	case f.OverBudget == 0:
	case ended:
		fmt.Fprintf(w, "; %s over budget", over)
	default:
		fmt.Fprintf(w, "; %s with a forecast over budget", over)
	}
	fmt.Fprintln(w)
	writeRest(w, f)
}

// writeRest writes how a month's total divides into the peers' bills and the rest, if there is a rest.
func writeRest(w io.Writer, f *status.FleetBill) {
	if f.Unidentified+f.CarriedOver == 0 {
		return
	}
	fmt.Fprintf(w, "  the total of %s is %s on the peers' bills",
		display.Size(float64(f.Link+f.Unidentified+f.CarriedOver)), display.Size(float64(f.Link)))
	if f.Unidentified > 0 {
		fmt.Fprintf(w, ", %s of joins and other connection attempts", display.Size(float64(f.Unidentified)))
	}
	if f.CarriedOver > 0 {
		fmt.Fprintf(w, ", %s carried over from before the bills began", display.Size(float64(f.CarriedOver)))
	}
	fmt.Fprintln(w)
}

// writeMonthField writes the summary's line about the month. It covers the whole link unless the
// user has named peers.
func writeMonthField(w io.Writer, s *engine.Status, peers []status.Peer, named bool) {
	switch {
	case !named && s.Month != nil:
		writeMonthCost(w, s.Month.Name, monthlyTotal(s.Month.Bytes, s.Month.Tariff, &billsOf(s).Current))
	case !named, len(peers) == 0, peers[0].Bill.Month == "":
	case len(peers) == 1:
		if b := &peers[0].Bill; s.Month != nil || !b.Tariff.IsZero() {
			writeMonthCost(w, b.Month, Monthly(b.Link, b.Tariff))
		}
	case s.Month != nil:
		writeMonthCost(w, peers[0].Bill.Month, sumBills(peers))
	}
}

// writeMonthCost writes a month's field. With a billing day, the month's name is a date, which is too long for a label.
func writeMonthCost(w io.Writer, month, cost string) {
	if label := "month " + display.Escape(month); len(label) <= labelWidth {
		writeField(w, label, cost)
	} else {
		writeField(w, "month", "from "+month+": "+cost)
	}
}

// sumBills formats the sum of some peers' bills, with a cost for each currency.
func sumBills(peers []status.Peer) string {
	var bytes uint64
	costs := map[string]float64{}
	for i := range peers {
		b := &peers[i].Bill
		bytes += b.Link
		if b.Currency != "" {
			costs[b.Currency] += b.Cost
		}
	}
	text := display.Size(float64(bytes))
	for _, currency := range slices.Sorted(maps.Keys(costs)) {
		text += ", " + Money(costs[currency], bill.Tariff{Currency: currency})
	}
	return text
}

// writeBill writes a peer's bills for this month and the previous one.
func writeBill(w io.Writer, s *engine.Status, p *status.Peer) {
	if s.Bills == nil {
		return
	}
	if b := &p.Bill; b.Link > 0 && b.Month != "" {
		fmt.Fprintf(w, "  bill for %s: %s%s; forecast %s\n",
			display.Escape(b.Month), Monthly(b.Link, b.Tariff), countedSince(&s.Bills.Current),
			qualifyForecast(Priced(b.Forecast, b.Tariff), b.Usage))
	}
	if b := &p.PreviousBill; b.Link > 0 {
		fmt.Fprintf(w, "  bill for %s: %s%s\n",
			display.Escape(b.Month), Monthly(b.Link, b.Tariff), countedSince(&s.Bills.Previous))
	}
}

// addForecast warns of a forecast that exceeds its budget.
func (l *warnings) addForecast(subject string, forecast, budget uint64, pending bool) {
	if budget == 0 || forecast <= budget {
		return
	}
	figure := display.Size(float64(forecast))
	if pending {
		figure = "at least " + figure
	}
	l.add(TopicBudget, "%s: the month's forecast of %s exceeds the budget of %s",
		subject, figure, display.Size(float64(budget)))
}
