package peer

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"sheaf/engine/status"
	"sheaf/internal/base/advice"
	"sheaf/internal/base/usertext"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/view"
)

// writeBills writes the bill of each listed peer, and the sum of all bills.
func writeBills(w io.Writer, list *status.PeerList, q *status.PeerQuery, shell advice.Shell) {
	t := display.NewTable("peer", "state", "last seen", "\twith sheaf",
		"\tsaved", "\tcost", "\tper 30 days", "\tforecast", "\tbudget", "")
	total := &list.Bills.Current
	early := false
	if q.Previous {
		total = &list.Bills.Previous
	}
	for i := range list.Peers {
		p := &list.Peers[i]
		b := q.BillOf(p)
		cost := "-"
		forecast := "-"
		budget := "-"
		if b.Budget > 0 {
			budget = display.Size(float64(b.Budget))
		}
		if isUnknownHere(list, b.Link) {
			t.Add(p.Name, stateOf(list, p), lastSeen(list, p), unknownHere, unknownHere, "-", "-", "-", budget, "")
			continue
		}
		if b.Currency != "" {
			cost = view.Money(b.Cost, b.Tariff)
		}
		if !q.Previous && !b.Pending {
			forecast = display.Size(float64(b.Forecast))
		}
		if b.Early && !b.Pending {
			forecast = forecast + "*"
			early = true
		}
		t.Add(p.Name, stateOf(list, p), lastSeen(list, p), display.Size(float64(b.Link)),
			view.Saved(b.Usage), cost, formatRate(b.Rate, b.Early), forecast, budget, budgetNote(b))
	}
	writeTable(w, t, list, shell)
	view.WriteFleetBill(w, total, q.Previous)
	if early {
		fmt.Fprintln(w, "  * marks an early estimate from less than a day of traffic")
	}
	writePeersSaving(w, total)
}

// writePeersSaving explains why the column "saved" does not add up to the saving for all peers, if that is so.
func writePeersSaving(w io.Writer, f *status.FleetBill) {
	total := f.Usage
	total.Saved = f.TotalSaved
	if saved := view.Saved(f.Usage); saved != view.Saved(total) {
		fmt.Fprintf(w, "  the peers' bills show a saving of %s; the month's saving also counts the bytes that are on no peer's bill\n",
			saved)
	}
}

// budgetNote tells a budget that has been exceeded from one that only the forecast exceeds.
func budgetNote(b *status.Bill) string {
	switch {
	case !b.OverBudget:
		return ""
	case b.Link > b.Budget:
		return "over budget"
	}
	return "forecast over budget"
}

// formatRate returns the text for the column "per 30 days".
func formatRate(bytes uint64, isEarly bool) string {
	switch {
	case bytes == 0:
		return "-"
	case isEarly:
		return display.Size(float64(bytes)) + "*"
	}
	return display.Size(float64(bytes))
}

const csvHeader = "peer,state,last_seen,month,bytes_link,bytes_plain,bytes_saved,forecast_bytes,forecast_early," +
	"budget_bytes,over_budget,price_per_gb,cost,forecast_cost,currency\n"

// writeCSV writes a record for each listed peer. Only the name needs quoting.
func writeCSV(w io.Writer, list *status.PeerList, q *status.PeerQuery) {
	needsUnicode := func(p status.PeerSummary) bool { return !isASCII(p.Name + q.BillOf(&p).Currency) }
	if slices.ContainsFunc(list.Peers, needsUnicode) {
		fmt.Fprint(w, usertext.BOM) // Without it, Excel assumes a legacy encoding.
	}
	fmt.Fprint(w, csvHeader)
	for i := range list.Peers {
		p := &list.Peers[i]
		b := q.BillOf(p)
		seen := ""
		budget := ""
		money := ",,,"
		if !p.Heard.IsZero() {
			seen = p.Heard.UTC().Format(time.RFC3339)
		}
		if b.Budget > 0 {
			budget = strconv.FormatUint(b.Budget, 10)
		}
		if b.Currency != "" {
			money = strings.Join(
				[]string{decimal(b.PerGB), decimal(b.Cost), decimal(b.ForecastCost), display.Escape(b.Currency)},
				",",
			)
		}
		fmt.Fprintf(w, "%s,%s,%s,%s,%d,%d,%d,%d,%t,%s,%t,%s\n",
			usertext.CSVField(display.Escape(p.Name)), display.Escape(p.State),
			seen, display.Escape(b.Month), b.Link, b.Plain, b.Saved, b.Forecast, b.Early, budget, b.OverBudget, money)
	}
}

// decimal formats an amount with up to six decimals, and never with an exponent.
func decimal(amount float64) string {
	whole, fraction, _ := strings.Cut(strconv.FormatFloat(amount, 'f', 6, 64), ".")
	return whole + "." + cmp.Or(strings.TrimRight(fraction, "0"), "0")
}

func isASCII(s string) bool { return utf8.RuneCountInString(s) == len(s) }
