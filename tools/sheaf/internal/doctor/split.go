package doctor

import "sheaf/tools/sheaf/internal/display"

// checkSplit reports where split mode is not in use, and what its windows do to the clients.
func (d *doctor) checkSplit() {
	if d.cfg.Split == nil || !d.isRunning() {
		return
	}
	_, confirmWindow := d.cfg.SplitWindows()
	const shorten = "lower confirm_window in [split] and restart, or lengthen the clients' timeouts; docs/split.md lists common ones"
	var active uint64
	before := d.warnings
	for i := range d.running.Peers {
		p := &d.running.Peers[i]
		s := p.Split
		switch {
		case s == nil:
			d.warn("split mode", "restart it if the table is new; the slim build also needs redirect, see docs/split.md", "the gateway does not apply its [split] table")
			return
		case !s.Active && !p.Up:
			continue
		case !s.Active:
			d.warn("split mode", "upgrade that gateway if necessary, add a [split] table to its configuration, and restart it", "%s uses packet mode: %s", p.Name, s.Why)
			continue
		}
		active++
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
	if active > 0 && d.warnings == before {
		d.ok("split mode", "agreed with %s; no MQTT client has repeated a message or left while one waited", display.Count(active, "peer"))
	}
}
