package set

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/fleet/enrol"
	"sheaf/internal/base/cidr"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// maxReturnRoutes limits the routes to the sites that are printed for a new LAN.
const maxReturnRoutes = 10

// writeLostRoutes names the routes that a change takes from the sites, and says how to restore them.
func (c *command) writeLostRoutes(earlier setkeys.Access, changes []setkeys.Change) {
	now := c.file.Access()
	if lost := now.LostRoutes(earlier); len(lost) > 0 && len(now.Routes()) > 0 && isNamed(changes, setkeys.KeyRoutes) {
		list := display.List(lost)
		fmt.Fprintf(c.out,
			"Warning: the routes no longer include %s, so clients lose any broker there. To restore that, run:\n  %s\n",
			list, c.commandLine("routes+="+strings.ReplaceAll(list, " ", "")))
	}
	if now.SendsRoutes() && !earlier.SendsRoutes() && machine.EnrolsSites(c.cfg) {
		fmt.Fprintln(c.out, "These routes replace those in a site's own file, including any that you added there.")
	}
}

// writeWithdrawal names the sites that have lost a destination of their own, and the invitations that still grant it.
func (c *command) writeWithdrawal() {
	writeGroup(c.out, "Also changed the reach that a site was created with", c.file.NarrowedSites)
	for _, e := range c.openInvitations() {
		if c.file.Withdraws(e.Reach) {
			fmt.Fprintf(c.out,
				"Warning: the open invitation for %s keeps its earlier reach. Revoke it, and then invite the site again:\n  %s\n",
				display.Escape(e.Name), c.sheaf("invite --revoke "+e.ID))
		}
	}
}

// An invitation holds the terms of a token that has the given ID.
type invitation struct {
	ID string
	enrol.Invitation
}

// openInvitations returns the invitations with which sites in the scope can still join.
func (c *command) openInvitations() (open []invitation) {
	store, err := engine.Invitations(c.cfg)
	if err != nil || c.scope != (setkeys.Scope{}) {
		return nil
	}
	all, _ := store.List() // An unreadable invitation admits no site.
	for i := range all {
		if e := &all[i]; e.State(time.Now()) == "open" {
			open = append(open, invitation{e.ID, e.Invitation})
		}
	}
	return open
}

// remainingSteps holds what else it takes until traffic flows to the destinations that a change has added or adopted.
type remainingSteps struct {
	gateway hostsetup.Gateway
	host    hostsetup.Steps
	sites   siteToSite
	// terminate says why a hub in userspace mode does not connect to a destination yet, or is empty.
	terminate string
}

// destinations returns those that the changes have added to reach. A repeated command examines all of them again.
func (c *command) destinations(earlier setkeys.Access, changes []setkeys.Change) []string {
	if !c.file.IsChanged() && isNamed(changes, setkeys.KeyReach) {
		earlier = setkeys.AccessOf(new(config.Config), nil)
	}
	return c.file.Access().NewDestinations(earlier)
}

// findRemainingSteps examines this host and the other sites for the added destinations and the adopted servers.
func (c *command) findRemainingSteps(ctx context.Context, host *hostsetup.Host, added []string) (r remainingSteps) {
	g := &r.gateway
	for _, a := range c.adoptees {
		g.Brokers = append(g.Brokers, a.onHost...)
	}
	if len(added)+len(g.Brokers) == 0 || c.cfg.TUN == nil {
		return remainingSteps{}
	}
	tunnel := c.tunnelPrefixes()
	members := c.members()
	g.Config = c.gateway.ConfigPath()
	g.Tunnel = c.cfg.TUN.Name
	g.Protocols = c.cfg.Bindings()
	g.Remote = c.sitePrefixes(tunnel)
	for _, destination := range added {
		route := setkeys.RouteTo(destination)
		isForServers := slices.ContainsFunc(slices.Concat(host.Attached, tunnel), route.Overlaps)
		hasSite := slices.ContainsFunc(members, func(m member) bool {
			return slices.ContainsFunc(m.lans, route.Overlaps)
		})
		for i := range members {
			if hasSite && (c.scope.Site == "" || c.scope.Site == members[i].name) {
				r.sites.add(&members[i], route, members, isForServers)
			}
		}
		if hasSite && !isForServers {
			g.Sites = append(g.Sites, route)
			continue
		}
		lans := host.HubLANs([]netip.Prefix{route}, tunnel)
		g.LANs = append(g.LANs, lans...)
		if server, err := netip.ParseAddrPort(destination); err == nil &&
			len(lans) == 0 && !setkeys.IsSiteGateway(c.cfg, destination) {
			g.Brokers = append(g.Brokers, server)
		}
	}
	slices.SortFunc(g.LANs, netip.Prefix.Compare)
	g.LANs = slices.Compact(g.LANs)
	r.host = host.MissingSteps(ctx, *g)
	return r
}

// limits returns a clause for each of the steps that keeps a site's traffic from flowing.
func (r *remainingSteps) limits(site string) (reasons []string) {
	if names := r.host.Names(); len(names) > 0 {
		reasons = append(reasons, "this host still needs "+strings.Join(names, " and ")+" below")
	}
	if r.terminate != "" {
		reasons = append(reasons, "the hub still needs the step below")
	}
	if reason := r.sites.limits[site]; reason != "" {
		reasons = append(reasons, reason)
	}
	return reasons
}

// writeRemainingSteps prints the commands of those steps, and the routes that the LANs need.
func (c *command) writeRemainingSteps(host *hostsetup.Host) {
	g := &c.remaining.gateway
	if c.remaining.terminate != "" {
		fmt.Fprintf(c.out, "\n%s.\n", c.remaining.terminate)
	}
	c.remaining.host.Write(c.out)
	host.WriteRoutes(c.out, g.LANs, g.Remote[:min(len(g.Remote), maxReturnRoutes)])
	if len(g.LANs) > 0 && len(g.Remote) > maxReturnRoutes {
		fmt.Fprintf(c.out, "\nDo the same for the other prefixes in \"%s\" and \"%s\", or for a range that covers them.\n",
			c.shell.Here("sheaf route list"), c.shell.Here("sheaf invite --list"))
	}
	c.writeSiteToSite(&c.remaining.sites)
}

// tunnelPrefixes returns the networks of the TUN interface, or else the pools of a hub that enrols sites.
func (c *command) tunnelPrefixes() (all []netip.Prefix) {
	if c.cfg.TUN == nil {
		return config.List(c.cfg.Enrol.Pool)
	}
	for _, own := range c.cfg.TUN.Address {
		all = append(all, own.Masked())
	}
	return all
}

// sitePrefixes returns the tunnel's networks, the prefixes of the sites that may still join, and the LANs of the sites in
// the scope. It leaves out a prefix that lies in an invitation's.
func (c *command) sitePrefixes(tunnel []netip.Prefix) []netip.Prefix {
	var invited []netip.Prefix
	for _, e := range c.openInvitations() {
		invited = append(invited, e.HubPrefixes()...)
	}
	slices.SortFunc(invited, func(a, b netip.Prefix) int { return cmp.Or(a.Bits()-b.Bits(), a.Compare(b)) })

	var ranges []netip.Prefix
	for _, p := range invited {
		if !cidr.AnyCovers(ranges, p) {
			ranges = append(ranges, p)
		}
	}

	all := slices.Concat(tunnel, ranges)
	isInRange := func(lan netip.Prefix) bool { return cidr.AnyCovers(ranges, lan) }
	for _, m := range c.members() {
		if c.scope.Site == "" || m.name == c.scope.Site {
			all = append(all, slices.DeleteFunc(m.lans, isInRange)...)
		}
	}
	return all
}
