package view

import (
	"fmt"
	"io"
	"slices"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/base/display"
)

// writeGuests writes a table of the VM ports.
func writeGuests(w io.Writer, s *engine.Status, now time.Time, v *Options) {
	g := s.Guests
	if g == nil {
		return
	}
	if len(g.Ports) == 0 {
		fmt.Fprintf(w, "  no VM ports in %s\n", display.List(g.Networks))
		return
	}
	t := display.NewTable("guest", "state", "for", "addresses", "MAC", "\tsent", "\treceived", "\tdropped", "socket")
	ports := ranked(g.Ports, v.Sort, func(p *status.Port) Portion {
		from, to := portPackets(p)
		return Portion{Name: p.Name, Count: from + to}
	})
	for i := range ports {
		if i == v.Top {
			t.Add(OthersLabel(uint64(len(ports)-i), false))
			break
		}
		p := &ports[i]
		since := "-"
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
		t.Add(display.Escape(p.Name), PortState(p), since, display.OrDash(display.List(p.Addresses)),
			display.OrDash(p.MAC), display.Number(from), display.Number(to), display.Number(lost), display.Escape(p.At))
	}
	t.Write(w)
}

// portPackets returns the number of packets from and to a guest.
func portPackets(p *status.Port) (from, to uint64) {
	if p.Kind == config.KindVsock {
		return p.Link.Received, p.Link.Sent
	}
	return p.Counters.Passed, p.Counters.Sent
}

// isRoutineDrop reports whether a drop reason is normal for a healthy guest.
func isRoutineDrop(why string) bool { return why == status.LossGroup || why == status.LossLocal }

// needsAttention reports whether a port's drops of one reason deserve a warning. Every guest is absent while it
// starts or pauses, and many send frames that are not IP, such as those of LLDP.
func needsAttention(p *status.Port, why string) bool {
	if isRoutineDrop(why) || !slices.Contains(p.RecentLosses, why) {
		return false
	}
	rest := *p
	rest.Link.Dropped = 0
	rest.Counters.Unresolved = 0
	rest.Counters.Foreign = 0
	if p.Refusal != "" { // The refusal has its own warning.
		rest.Counters.Spoofed = status.Port{}.Counters.Spoofed
	}
	return rest.Losses()[why] > 0
}

// PortState describes the state of a port in one word.
func PortState(p *status.Port) string {
	switch {
	case p.Link.Up:
		return "up"
	case p.Link.Fault != "":
		return "fault"
	}
	return "waiting"
}
