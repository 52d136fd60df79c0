package view

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"strings"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
)

// Money formats an amount with two decimals, or up to six if it is small.
func Money(amount float64, t bill.Tariff) string {
	if amount < 0 {
		return "-" + Money(-amount, t)
	}
	decimals := 2
	for decimals < 6 && amount > 0 && amount < math.Pow10(1-decimals) {
		decimals++
	}
	return fmt.Sprintf("%.*f %s", decimals, amount, display.Escape(t.Currency))
}

// Priced formats bytes, followed by their cost if a price is set.
func Priced(bytes uint64, t bill.Tariff) string {
	if t.Currency == "" {
		return display.Size(float64(bytes))
	}
	return display.Size(float64(bytes)) + ", " + Money(t.Of(bytes).Money, t)
}

// Monthly is like Priced, and adds the share of the monthly budget.
func Monthly(bytes uint64, t bill.Tariff) string { return Priced(bytes, t) + budgetShare(bytes, t) }

// budgetShare returns the words that follow a month's bytes and their cost. It returns "" without a budget.
func budgetShare(bytes uint64, t bill.Tariff) string {
	if t.Budget == 0 {
		return ""
	}
	return fmt.Sprintf(", %.0f%% of the budget of %s",
		math.Floor(100*float64(bytes)/float64(t.Budget)), display.Size(float64(t.Budget)))
}

// pricedByBills formats bytes, followed by one amount of the bills in each of their currencies.
func pricedByBills(bytes uint64, f *status.FleetBill, amount func(status.FleetCost) float64) string {
	text := display.Size(float64(bytes))
	for _, c := range f.Costs {
		text += ", " + Money(amount(c), bill.Tariff{Currency: c.Currency})
	}
	return text
}

// These select an amount for pricedByBills.
func costSoFar(c status.FleetCost) float64    { return c.Cost }
func forecastCost(c status.FleetCost) float64 { return c.ForecastCost }
func savedCost(c status.FleetCost) float64    { return c.SavedCost }

// billsOf returns the sums of the peers' bills, which are zero if the status has none.
func billsOf(s *engine.Status) *status.Bills { return cmp.Or(s.Bills, new(status.Bills)) }

// monthlyTotal is like [Monthly] for the gateway's total in the month of some bills.
func monthlyTotal(bytes uint64, t bill.Tariff, f *status.FleetBill) string {
	if !f.HasOwnPrices {
		return Monthly(bytes, t)
	}
	return pricedByBills(bytes, f, costSoFar) + budgetShare(bytes, t)
}

// commonTariff returns the tariff for bytes that are not counted by peer. It has no price if the peers have their own.
func commonTariff(s *engine.Status) bill.Tariff {
	if s.Month == nil || billsOf(s).Current.HasOwnPrices {
		return bill.Tariff{}
	}
	return s.Month.Tariff
}

// DescribeTariff returns a line with the configured price and budget, or "" if there are none.
func DescribeTariff(cfg *engine.Config) string {
	if cfg.MonthPath() == "" {
		return ""
	}
	var parts []string
	t := cfg.Tariff()
	if t.Currency != "" {
		parts = append(parts, "price "+Money(t.PerGB, t)+"/GB")
	}
	if t.Budget > 0 {
		parts = append(parts, "budget "+display.Size(float64(t.Budget))+"/month")
	}
	return "  " + strings.Join(append(parts, "month_file "+cfg.MonthPath()), ", ") + "\n"
}

// writeMonth writes the total cost of the link, including set-up. It compares that with the peers'
// counters only if s holds all peers.
func writeMonth(w io.Writer, s *engine.Status, allPeers bool) {
	link := s.Link.Sent + s.Link.Received
	peers := bothWays(sumPeers(s.Peers))
	if allPeers && link > peers.BytesWire {
		fmt.Fprintf(w, "  %s exchanged in joins, in other connection attempts or with removed peers\n",
			display.Size(float64(link-peers.BytesWire)))
	}
	m := s.Month
	if m == nil {
		return
	}
	if !allPeers {
		fmt.Fprintf(w, "  since start-up, including set-up, for all peers: %s\n", Priced(link, commonTariff(s)))
		return
	}
	fmt.Fprintf(w, "  since start-up, including set-up: %s; without sheaf %s\n",
		Priced(link, commonTariff(s)), Priced(peers.Bytes, commonTariff(s)))
	writeRest(w, &billsOf(s).Current)
	if was := m.Previous; was.Name != "" {
		fmt.Fprintf(w, "  month %s: %s\n", display.Escape(was.Name), monthlyTotal(was.Bytes, m.Tariff, &billsOf(s).Previous))
	}
}

// writeLink divides the bytes on the link by purpose.
func writeLink(w io.Writer, p *status.Peer) {
	t := display.NewTable("on the link", "\tsent", "\treceived", "\tshare")
	back := maps.Collect(p.Received.Link.All)
	total := p.Sent.BytesWire + p.Received.BytesWire
	for kind, n := range p.Sent.Link.All {
		if both := n + back[kind]; both > 0 {
			t.Add(kind, display.Size(float64(n)), display.Size(float64(back[kind])),
				fmt.Sprintf("%.0f%%", 100*float64(both)/float64(max(total, 1))))
		}
	}
	if len(t.Rows) > 0 {
		t.Write(w)
	}
	if d := p.Datagrams; d.Sent > 0 {
		fmt.Fprintf(w, "\n  thin datagrams: %s sent, %s resent, %s lost\n",
			display.Number(d.Sent), display.Number(d.Repeated), display.Number(d.Losses))
	}
}

// writeSaved writes what did not have to cross the link today and this month.
func writeSaved(w io.Writer, s *engine.Status) {
	if s.Saved.Month.Plain == 0 {
		return
	}
	text := func(p bill.Period) string {
		amount := Priced(uint64(math.Abs(p.Saved())), commonTariff(s))
		if p.Saved() < 0 {
			return "nothing (" + amount + " extra, including set-up)"
		}
		return amount
	}

	month := text(s.Saved.Month)
	if f, saved := &billsOf(s).Current, s.Saved.Month.Saved(); f.HasOwnPrices && saved > 0 {
		month = pricedByBills(uint64(saved), f, savedCost)
	}
	fmt.Fprintf(w, "  saved today: %s; this month: %s\n", text(s.Saved.Today), month)
}
