package setkeys

import (
	"slices"
	"strconv"

	"sheaf/engine/config"
	"sheaf/engine/config/sitekeys"
)

// A configuration names hubs in two places. [enrol] has those with which a new site starts, and a list in [sites]
// replaces them. This file makes enrolment follow that list.

// settingsOf returns the settings of a site, or those of the fleet if site is nil.
func settingsOf(cfg *config.Config, site *config.Peer) *config.Sites {
	if site == nil {
		return sitekeys.Overlay(cfg.Sites, nil)
	}
	return sitekeys.Overlay(cfg.Sites, site.Site)
}

// HasSeveralHubs reports whether a configuration gives a site more than one hub. A nil site stands for the fleet.
func HasSeveralHubs(cfg *config.Config, site *config.Peer) bool {
	if listed := settingsOf(cfg, site).Hubs; len(listed) > 0 {
		return len(listed) > 1
	}
	return cfg.Enrol != nil && len(cfg.Enrol.Hubs) > 0
}

// EnrollingHub returns the name of the hub to which tokens lead. It returns "" if none of the
// fleet's hubs has that endpoint.
func EnrollingHub(cfg *config.Config) string {
	if cfg.Enrol == nil {
		return ""
	}
	listed := settingsOf(cfg, nil).Hubs
	if len(listed) == 0 {
		return cfg.Enrol.HubName()
	}
	for _, hub := range listed {
		if hub.Endpoint == cfg.Enrol.Endpoint {
			return hub.Name
		}
	}
	return ""
}

// HubsOfNewSite returns the name of the hub that enrols a site, and the site's other hubs. Those are the hubs of
// [[enrol.hub]] that have not been retired, with their current endpoints and keys. The configuration must have [enrol].
func HubsOfNewSite(cfg *config.Config) (enrolling string, others []config.EnrolHub) {
	listed := settingsOf(cfg, nil).Hubs
	enrolling = EnrollingHub(cfg)
	if len(listed) == 0 || enrolling == "" {
		return cfg.Enrol.HubName(), cfg.Enrol.Hubs
	}
	for _, hub := range listed {
		if hub.Name != enrolling && indexOfHub(cfg.Enrol.Hubs, hub.Name) >= 0 {
			others = append(others, hub)
		}
	}
	return enrolling, others
}

func indexOfHub(hubs []config.EnrolHub, name string) int {
	return slices.IndexFunc(hubs, func(h config.EnrolHub) bool { return h.Name == name })
}

// followEnrollingHub corrects the endpoint of new tokens if a change has moved or removed the named hub,
// to which they led. The first remaining hub succeeds a removed one. Every hub that makes the change thus chooses
// the same successor, and no two hubs assign addresses from one pool.
func (f *File) followEnrollingHub(e *editor, name string) error {
	if name == "" || EnrollingHub(f.cfg) != "" {
		return nil
	}
	listed := f.cfg.Sites.Hubs
	i := indexOfHub(listed, name)
	if i < 0 {
		i = 0
		f.EnrolsAt = listed[i].Name
	}
	e.setIn("enrol", "endpoint", strconv.Quote(listed[i].Endpoint))
	return f.accept(e)
}
