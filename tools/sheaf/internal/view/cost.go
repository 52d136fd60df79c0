package view

import (
	"fmt"
	"io"
	"maps"
	"math"
	"strings"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/tools/sheaf/internal/display"
)

// Money writes an amount with two decimals, and with up to six where it is small.
func Money(amount float64, t bill.Tariff) string {
	decimals := 2
	for decimals < 6 && amount > 0 && amount < math.Pow10(1-decimals) {
		decimals++
	}
	return fmt.Sprintf("%.*f %s", decimals, amount, display.Escape(t.Currency))
}

// Priced writes bytes, and their money where there is a price.
func Priced(bytes uint64, t bill.Tariff) string {
	if t.Currency == "" {
		return display.Size(float64(bytes))
	}
	return display.Size(float64(bytes)) + ", " + Money(t.Of(bytes).Money, t)
}

// Monthly is priced for the bytes of a month, with their share of a budget.
func Monthly(bytes uint64, t bill.Tariff) string {
	if t.Budget == 0 {
		return Priced(bytes, t)
	}
	return fmt.Sprintf("%s, %.0f%% of the budget of %s", Priced(bytes, t), math.Floor(100*float64(bytes)/float64(t.Budget)), display.Size(float64(t.Budget)))
}

// DescribeTariff returns a line on how a configuration counts the month, or nothing.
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

// writeMonth writes what the link has cost in all.
func writeMonth(w io.Writer, s *engine.Status) {
	link := s.Link.Sent + s.Link.Received
	var peers engine.Traffic
	for _, p := range s.Peers {
		peers = sumTraffic(peers, sumTraffic(p.Sent, p.Received))
	}
	if link > peers.BytesWire {
		fmt.Fprintf(w, "  %s on the link were with strangers, former peers, or calls that came to nothing\n", display.Size(float64(link-peers.BytesWire)))
	}
	m := s.Month
	if m == nil {
		return
	}
	fmt.Fprintf(w, "  since the start: %s; plain would be %s\n", Priced(link, m.Tariff), Priced(peers.Bytes, m.Tariff))
	fmt.Fprintf(w, "  month %s so far: %s\n", display.Escape(m.Name), Monthly(m.Bytes, m.Tariff))
	if was := m.Previous; was.Name != "" {
		fmt.Fprintf(w, "  month %s: %s\n", display.Escape(was.Name), Monthly(was.Bytes, m.Tariff))
	}
	if m.Fault != "" {
		fmt.Fprintf(w, "  the month is not in order: %s\n", display.OneLine(m.Fault))
	}
}

// writeLink writes what the bytes on the link were for.
func writeLink(w io.Writer, p *engine.PeerStatus) {
	t := display.NewTable("on the link", "\tsent", "\treceived", "\tof all")
	back, total := maps.Collect(p.Received.Link.All), p.Sent.BytesWire+p.Received.BytesWire
	for kind, n := range p.Sent.Link.All {
		if both := n + back[kind]; both > 0 {
			t.Add(kind, display.Size(float64(n)), display.Size(float64(back[kind])), fmt.Sprintf("%.0f%%", 100*float64(both)/float64(max(total, 1))))
		}
	}
	if len(t.Rows) > 0 {
		t.Write(w)
	}
	if d := p.Datagrams; d.Sent > 0 {
		fmt.Fprintf(w, "\n  thin datagrams: %s sent, %s again on the stream; losses: %s\n", display.Number(d.Sent), display.Number(d.Repeated), display.Number(d.Losses))
	}
}
