//go:build linux

package simulate

import "slices"

// A qualityClass is a set of scenarios that are judged together. A scenario belongs to several classes.
type qualityClass struct {
	name string
	has  func(qualityCase) bool
}

var qualityClasses = []qualityClass{
	fleetClass("all", func(*scenario) bool { return true }),
	fleetClass("no fault", func(s *scenario) bool { return len(s.Faults) == 0 && s.Link.Loss == 0 }),
	fleetClass("faults as in the control", func(s *scenario) bool {
		return len(s.Faults) > 0 && !s.SpareHub && !slices.ContainsFunc(s.Faults, func(f faultSpec) bool { return !f.affectsPlainLink() })
	}),
	fleetClass("loss or policer", func(s *scenario) bool {
		return s.Link.Loss > 0 || s.hasFaultOf("loss", "bursts", "corruption", "heavy-loss", "policer")
	}),
	fleetClass("outage", func(s *scenario) bool { return s.hasFaultOf("blackout", "blackout-one-way", "stall") }),
	fleetClass("gateway stops", func(s *scenario) bool { return s.hasFaultOf("kill", "restart", "drain", "split-off") }),
	fleetClass("up to 40 kbit/s", func(s *scenario) bool { return s.Link.Rate <= 40e3 }),
	fleetClass("over QUIC", func(s *scenario) bool { return s.Carriers[0] == "quic" }),
	fleetClass("over TCP", func(s *scenario) bool { return s.Carriers[0] == "tls" }),

	adoptionClass("all", func(*adoptionCase) bool { return true }),
	adoptionClass("faults as in the control", func(c *adoptionCase) bool {
		return !slices.ContainsFunc(c.Faults, func(f incident) bool { return !f.Kind.isShared() })
	}),
	adoptionClass("gap", func(c *adoptionCase) bool { return c.hasIncidentOf(coverageGap) }),
	adoptionClass("tunnel fails", func(c *adoptionCase) bool { return c.hasIncidentOf(tunnelBlocked, tunnelStalls, hubFreezes) }),
	adoptionClass("gateway stops", func(c *adoptionCase) bool { return c.hasIncidentOf(hubCrashes, hubRestarts, siteCrashes, siteRestarts) }),
	adoptionClass("hub is turned away", func(c *adoptionCase) bool {
		return c.hasIncidentOf(brokerRefusesHub, brokerDropsHub, brokerClosesHub, brokerIgnoresHub, brokerLimitsHub)
	}),
	adoptionClass("split mode", func(c *adoptionCase) bool { return c.Split }),
	adoptionClass("packet mode", func(c *adoptionCase) bool { return !c.Split }),
	adoptionClass("with TLS", func(c *adoptionCase) bool { return c.Broker.TLS != noTLS }),
	adoptionClass("over QUIC", func(c *adoptionCase) bool { return c.Carriers[0] == "quic" }),
	adoptionClass("over TCP", func(c *adoptionCase) bool { return c.Carriers[0] == "tls" }),

	adoptedFleetClass("all", func(*scenario) bool { return true }),
	adoptedFleetClass("no fault", func(s *scenario) bool { return len(s.Faults) == 0 && s.Link.Loss == 0 }),
	adoptedFleetClass("packet mode", func(s *scenario) bool { return !s.Adoption.Split }),
	adoptedFleetClass("TLS ends at the site", func(s *scenario) bool { return s.Adoption.TLS == tlsEndsAtSite }),
}

func fleetClass(name string, has func(*scenario) bool) qualityClass {
	return qualityClass{"fleet: " + name, func(c qualityCase) bool { return c.Fleet != nil && c.Fleet.Adoption == nil && has(c.Fleet) }}
}

func adoptedFleetClass(name string, has func(*scenario) bool) qualityClass {
	return qualityClass{"adopted fleet: " + name, func(c qualityCase) bool { return c.Fleet != nil && c.Fleet.Adoption != nil && has(c.Fleet) }}
}

func adoptionClass(name string, has func(*adoptionCase) bool) qualityClass {
	return qualityClass{"adoption: " + name, func(c qualityCase) bool { return c.Adoption != nil && has(c.Adoption) }}
}

func (s *scenario) hasFaultOf(kinds ...string) bool {
	return slices.ContainsFunc(s.Faults, func(f faultSpec) bool { return slices.Contains(kinds, f.Kind) })
}

func (c *adoptionCase) hasIncidentOf(kinds ...incidentKind) bool {
	return slices.ContainsFunc(c.Faults, func(f incident) bool { return slices.Contains(kinds, f.Kind) })
}
