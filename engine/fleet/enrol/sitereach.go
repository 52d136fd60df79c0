package enrol

import (
	"fmt"
	"net/netip"
	"slices"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
)

// A site lets its hubs reach only the subnets of its invitation. The hub can add a subnet to its own files at any time,
// so the site's operator must agree to it, by joining again or with a refresh.

// renderReach returns the key for a hub's table. A site in userspace mode needs none, because a hub reaches nothing there
// that the operator has not listed under [terminate].
func (g *Grant) renderReach(forwards []config.Forward) string {
	if len(forwards) > 0 {
		return ""
	}
	const text = "# The hub may connect only to these subnets. \"sheaf join --refresh\" adds those that it has named since.\nreach = %s\n"
	return fmt.Sprintf(text, configedit.List(g.Subnets))
}

// followSubnets makes the reach of the site's hubs list the granted subnets instead of the recorded ones. It keeps the
// operator's own entries. A list that lacks a recorded subnet was narrowed on purpose, and stays as it is. So does
// one with "local", which is the default.
func (e *siteEdit) followSubnets(c *siteConfig, granted []netip.Prefix) {
	recorded := c.facts.Invited().LANs
	for _, i := range c.hubs() {
		reach, _ := config.ParseReach(c.cfg.Peers[i].Reach) // The configuration is valid.
		if reach.Local || len(without(recorded, reach.Prefixes)) > 0 {
			continue
		}

		dropped := texts(without(recorded, granted))
		added := texts(without(granted, reach.Prefixes))
		if e.err != nil || len(dropped)+len(added) == 0 {
			continue
		}
		isDropped := func(entry string) bool { return slices.Contains(dropped, entry) }
		text, ok := configedit.EditStrings(e.text, configedit.PeerTable(i), "reach", isDropped, added...)
		for _, subnet := range dropped {
			e.record(text, ok, "reach", "reach no longer has "+subnet)
		}
		for _, subnet := range added {
			e.record(text, ok, "reach", "reach now also has "+subnet+", so the hub can connect to the hosts there")
		}
	}
}

// without returns the prefixes that are not among others.
func without(prefixes, others []netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(prefixes), func(p netip.Prefix) bool { return slices.Contains(others, p) })
}
