package main

import (
	"fmt"
	"io"
	"maps"
	"math"
	"strings"

	"sheaf/engine"
	"sheaf/engine/bill"
)

// money writes an amount with two decimals, and with up to six where it is small.
func money(amount float64, t bill.Tariff) string {
	decimals := 2
	for decimals < 6 && amount > 0 && amount < math.Pow10(1-decimals) {
		decimals++
	}
	return fmt.Sprintf("%.*f %s", decimals, amount, printable(t.Currency))
}

// priced writes bytes, and their money where there is a price.
func priced(bytes uint64, t bill.Tariff) string {
	if t.Currency == "" {
		return size(float64(bytes))
	}
	return size(float64(bytes)) + ", " + money(t.Of(bytes).Money, t)
}

// monthly is priced for the bytes of a month, with their share of a budget.
func monthly(bytes uint64, t bill.Tariff) string {
	if t.Budget == 0 {
		return priced(bytes, t)
	}
	return fmt.Sprintf("%s, %.0f%% of the budget of %s", priced(bytes, t), math.Floor(100*float64(bytes)/float64(t.Budget)), size(float64(t.Budget)))
}

// describeTariff returns a line on how a configuration counts the month, or nothing.
func describeTariff(cfg *engine.Config) string {
	if cfg.MonthPath() == "" {
		return ""
	}
	var parts []string
	t := cfg.Tariff()
	if t.Currency != "" {
		parts = append(parts, "price "+money(t.PerGB, t)+"/GB")
	}
	if t.Budget > 0 {
		parts = append(parts, "budget "+size(float64(t.Budget))+"/month")
	}
	return "  " + strings.Join(append(parts, "month_file "+cfg.MonthPath()), ", ") + "\n"
}

// writeMonth writes what the link has cost in all.
func writeMonth(w io.Writer, s *engine.Status) {
	link := s.Link.Sent + s.Link.Received
	var peers engine.Traffic
	for _, p := range s.Peers {
		peers = sum(peers, sum(p.Sent, p.Received))
	}
	if link > peers.BytesWire {
		fmt.Fprintf(w, "  %s on the link were with strangers, former peers, or calls that came to nothing\n", size(float64(link-peers.BytesWire)))
	}
	m := s.Month
	if m == nil {
		return
	}
	fmt.Fprintf(w, "  since the start: %s; plain would be %s\n", priced(link, m.Tariff), priced(peers.Bytes, m.Tariff))
	fmt.Fprintf(w, "  month %s so far: %s\n", printable(m.Name), monthly(m.Bytes, m.Tariff))
	if was := m.Previous; was.Name != "" {
		fmt.Fprintf(w, "  month %s: %s\n", printable(was.Name), monthly(was.Bytes, m.Tariff))
	}
	if m.Fault != "" {
		fmt.Fprintf(w, "  the month is not in order: %s\n", oneLine(m.Fault))
	}
}

// writeLink writes what the bytes on the link were for.
func writeLink(w io.Writer, p *engine.PeerStatus) {
	t := newTable("on the link", "\tsent", "\treceived", "\tof all")
	back, total := maps.Collect(p.Received.Link.All), p.Sent.BytesWire+p.Received.BytesWire
	for kind, n := range p.Sent.Link.All {
		if both := n + back[kind]; both > 0 {
			t.add(kind, size(float64(n)), size(float64(back[kind])), fmt.Sprintf("%.0f%%", 100*float64(both)/float64(max(total, 1))))
		}
	}
	if len(t.rows) > 0 {
		t.write(w)
	}
	if d := p.Datagrams; d.Sent > 0 {
		fmt.Fprintf(w, "\n  thin datagrams: %s sent, %s again on the stream; losses: %s\n", number(d.Sent), number(d.Repeated), number(d.Losses))
	}
}
