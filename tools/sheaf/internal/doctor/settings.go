package doctor

import (
	"slices"

	"sheaf/engine/status"
	"sheaf/engine/status/waycount"
	"sheaf/internal/base/advice"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/view"
)

// declinedFix follows a warning about a declined route.
const declinedFix = `packets for a declined route can leave the site unencrypted; give the site a route that does not overlap its networks, ` +
	`or list the route under allowed in the site's own file`

// checkSettings reports whether a site uses its hub's settings, and whether a hub's sites do.
func (d *doctor) checkSettings() {
	switch s := d.running.Settings; {
	case s != nil && s.WhyRoutes != "":
		d.warn(subjectHubSettings, plain(declinedFix), "this site %s", s.Why)
	case s != nil && s.State == status.SettingsCurrent && s.Why != "": // The check of adoption has reported it.
	case view.SettingsTrouble(s) != "":
		d.warn(subjectHubSettings, plain("correct [sites] at the hub, or the cause here"),
			"this site has %s", view.SettingsTrouble(s))
	case s != nil && s.State == status.SettingsCurrent:
		d.ok(subjectHubSettings, "the last ones received are in use")
	}
	var failed, declining []string
	var fix remedy // It is for the last of the failed sites, which the finding names.
	for i := range d.running.Peers {
		p := &d.running.Peers[i]
		if p.Settings != nil && p.Settings.WhyRoutes != "" {
			declining = append(declining, p.Name+" "+p.Settings.Why)
		} else if trouble := view.SettingsTrouble(p.Settings); trouble != "" && !isTurnedAway(p) {
			failed = append(failed, p.Name+" "+trouble)
			fix = fixForSettings(p.Name, trouble)
		}
	}
	if n := len(failed); n > 0 {
		d.warn(subjectSiteSettings, fix,
			"they are not in use at %s: %s", display.Count(uint64(n), "site"), failed[n-1])
	}
	if n := len(declining); n > 0 {
		d.warn(subjectSiteSettings, plain(declinedFix),
			"the routes differ at %s: %s", display.Count(uint64(n), "site"), declining[n-1])
	}
}

// fixForSettings returns the hub's fix for a site that does not use all of its settings.
func fixForSettings(site, trouble string) remedy {
	if lan, ok := waycount.FindAbsentLAN(trouble); ok {
		return remedy{Text: lan.Fix(site)}
	}
	return fixf(`"%s" shows the state of each site`, advice.Here("sheaf peer list"))
}

// isTurnedAway reports whether a site has its settings, and uses the direct path because of what a verdict reports.
func isTurnedAway(p *status.Peer) bool {
	isUnreached := func(v status.Verdict) bool { return v.Server.IsValid() }
	return p.Settings.State == status.SettingsCurrent && p.Paths != nil &&
		p.Paths.Direct > 0 && slices.ContainsFunc(p.Verdicts, isUnreached)
}
