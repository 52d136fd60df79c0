package view

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/tools/sheaf/internal/display"
)

// writeGuests writes about virtual machines: a row for each port, and what went no further
// at it.
func writeGuests(w io.Writer, s *engine.Status, now time.Time, v *Options) {
	g := s.Guests
	if g == nil {
		return
	}
	if g.Spoofed > 0 {
		fmt.Fprintf(w, "  %s refused: from elsewhere, with an address of a guest\n", display.Count(g.Spoofed, "packet"))
	}
	for _, f := range g.Faults {
		fmt.Fprintf(w, "  guests' ports not in order: %s\n", display.OneLine(f))
	}
	var networks []string
	for _, n := range g.Networks {
		networks = append(networks, n.String())
	}
	if len(g.Ports) == 0 {
		fmt.Fprintf(w, "  no guest's port in %s\n", strings.Join(networks, ", "))
		return
	}
	t := display.NewTable("guest", "", "for", "addresses", "MAC", "\tfrom it", "\tto it", "\tlost", "at")
	ports := ranked(g.Ports, v.Sort, func(p *engine.PortStatus) Portion {
		from, to := portPackets(p)
		return Portion{Name: p.Name, Count: from + to}
	})
	for i := range ports {
		if i == v.Top {
			t.Add(OthersLabel(uint64(len(ports)-i), false))
			break
		}
		p := &ports[i]
		since := "ever"
		if !p.Link.Since.IsZero() {
			since = display.Duration(now.Sub(p.Link.Since))
		}
		from, to := portPackets(p)
		lost := uint64(0)
		for why, n := range p.Losses() {
			if !isRoutineDrop(why) {
				lost += n
			}
		}
		t.Add(display.Escape(p.Name), PortState(p), since, display.OrDash(display.Addresses(p.Addresses)), display.OrDash(p.MAC), display.Number(from), display.Number(to), display.Number(lost), display.Escape(p.At))
	}
	t.Write(w)
	var faults strings.Builder
	for i := range ports {
		writeGuestFaults(&faults, &ports[i])
	}
	v.writeLines(w, faults.String())
}

// portPackets returns how many came from a guest, and went to it.
func portPackets(p *engine.PortStatus) (from, to uint64) {
	if p.Kind == engine.KindVsock {
		return p.Link.Received, p.Link.Sent
	}
	return p.Counters.Passed, p.Counters.Sent
}

// isRoutineDrop tells whether a loss is one of each guest that is well.
func isRoutineDrop(why string) bool { return why == engine.LossGroup || why == engine.LossLocal }

// writeGuestFaults writes why a guest was given up, and why what it sent, or was sent to it,
// went no further.
func writeGuestFaults(w io.Writer, p *engine.PortStatus) {
	if p.Link.Fault != "" {
		fmt.Fprintf(w, "  %s was given up: %s\n", display.Escape(p.Name), display.OneLine(p.Link.Fault))
	}
	losses := p.Losses()
	var parts []string
	for _, why := range slices.Sorted(maps.Keys(losses)) {
		if n := losses[why]; n > 0 && !isRoutineDrop(why) {
			parts = append(parts, fmt.Sprintf("%s %d", why, n))
		}
	}
	if len(parts) > 0 {
		fmt.Fprintf(w, "  %s, lost because of: %s\n", display.Escape(p.Name), strings.Join(parts, ", "))
	}
}

// PortState says in a word how it is with a port's guest.
func PortState(p *engine.PortStatus) string {
	switch {
	case p.Link.Up:
		return "up"
	case p.Link.Fault != "":
		return "fault"
	}
	return "waits"
}
