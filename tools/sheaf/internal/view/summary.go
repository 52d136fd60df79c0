package view

import (
	"fmt"
	"io"
	"math"
	"time"

	"sheaf/engine"
	"sheaf/engine/bill"
	"sheaf/tools/sheaf/internal/display"
)

// writeSaved writes what did not have to cross the link today and this month.
func writeSaved(w io.Writer, s *engine.Status) {
	var t bill.Tariff
	if s.Month != nil {
		t = s.Month.Tariff
	}
	text := func(p bill.Period) string {
		amount := Priced(uint64(math.Abs(p.Saved())), t)
		if p.Saved() < 0 {
			return "nothing (" + amount + " more than plain)"
		}
		return amount
	}
	if s.Saved.Month.Plain > 0 {
		fmt.Fprintf(w, "  saved today: %s; this month: %s\n", text(s.Saved.Today), text(s.Saved.Month))
	}
}

// writeGlance writes the lines about a peer that no table has.
func writeGlance(w io.Writer, p *engine.PeerStatus) {
	if !p.Heard.IsZero() {
		fmt.Fprintf(w, "  last heard %s\n", p.Heard.Format(time.DateTime))
	}
	if p.NotPreferred != "" {
		fmt.Fprintf(w, "  not over the preferred carrier: %s\n", display.OneLine(p.NotPreferred))
	}
	if u := p.Unsaved; u != (engine.Unsaved{}) {
		fmt.Fprintf(w, "  could not be saved: %s encrypted, %s verbatim, %s unlike\n", display.Size(float64(u.Encrypted)), display.Size(float64(u.Verbatim)), display.Size(float64(u.Unlike)))
	}
	for i := range p.Lanes {
		if l := &p.Lanes[i]; l.P99 > 0 {
			fmt.Fprintf(w, "  waits on the %s lane: p50 %s, p99 %s\n", display.Escape(l.Class), display.Milliseconds(l.P50), display.Milliseconds(l.P99))
		}
	}
}
