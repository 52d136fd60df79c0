package doctor

import (
	"sheaf/engine/status"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/view"
)

// checkSettings reports whether a site uses its hub's settings, and whether a hub's sites do.
func (d *doctor) checkSettings() {
	if !d.isRunning() {
		return
	}
	if s := d.running.Settings; view.SettingsTrouble(s) != "" {
		d.warn("hub settings", "correct [sites] at the hub, or the cause here", "this site has %s", view.SettingsTrouble(s))
	} else if s != nil && s.State == status.SettingsCurrent {
		d.ok("hub settings", "the last ones received are in use")
	}
	var failed uint64
	var example string
	for i := range d.running.Peers {
		if p := &d.running.Peers[i]; view.SettingsTrouble(p.Settings) != "" {
			failed, example = failed+1, p.Name+" "+view.SettingsTrouble(p.Settings)
		}
	}
	if failed > 0 {
		d.warn("site settings", `"sheaf peer list" shows the state of each site`, "they are not in use at %s: %s", display.Count(failed, "site"), example)
	}
}
