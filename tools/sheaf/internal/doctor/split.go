package doctor

import (
	"cmp"

	"sheaf/engine/config"
	"sheaf/tools/sheaf/internal/display"
)

// checkSplit reports where split mode is not in use, and what its windows do to the clients.
func (d *doctor) checkSplit() {
	if !d.isRunning() {
		return
	}
	own := *d.cfg
	own.Split = cmp.Or(own.Split, new(config.Split)) // A hub can be in split mode through [sites.split] alone.
	_, confirmWindow := own.SplitWindows()
	const shorten = "lower confirm_window in [split] and reload, or lengthen the clients' timeouts; docs/split.md lists common ones"
	var active, waiting uint64
	unapplied := false
	before := d.warnings
	for i := range d.running.Peers {
		p := &d.running.Peers[i]
		s := p.Split
		switch {
		case s == nil: // A peer that has not connected yet has no report.
			unapplied = unapplied || p.Up && d.cfg.Split != nil
			continue
		case s.Off, !s.Active && !p.Up:
			continue
		case !s.Active:
			d.warn("split mode", "upgrade that gateway if necessary, and turn split mode on there", "%s uses packet mode: %s", p.Name, s.Why)
			continue
		}
		active, waiting = active+1, waiting+uint64(s.PacketMode)
		if s.Resent > 0 {
			d.warn("split mode", shorten, "hosts have repeated %s to %s while they waited for a reply, so there are duplicates; confirm_window is %v",
				display.Count(s.Resent, "message"), p.Name, confirmWindow)
		}
		if s.Abandoned > 0 {
			d.warn("split mode", shorten, "clients have closed %s to %s while their messages waited; confirm_window is %v",
				display.Count(s.Abandoned, "connection"), p.Name, confirmWindow)
		}
		if s.Overflowed > 0 {
			d.warn("split mode", "raise memory.connections or memory.peer at both gateways", "%s to %s used packet mode for lack of memory",
				display.Count(s.Overflowed, "connection attempt"), p.Name)
		}
	}
	if unapplied {
		d.warn("split mode", "reload it if the table is new; the slim build also needs redirect, see docs/split.md", "the gateway does not apply its [split] table")
	}
	if waiting > 0 {
		fix := "let the clients connect again, or run on the hub: sheaf set --reconnect"
		if d.redirectPort() != 0 {
			fix = "make sure that the redirect rules match these clients; then " + fix
		}
		d.warn("split mode", fix, "packet mode still carries %s from before split mode was on", display.Count(waiting, "connection"))
	}
	if active > 0 && d.warnings == before {
		d.ok("split mode", "agreed with %s; no MQTT client has repeated a message or left while one waited", display.Count(active, "peer"))
	}
}
