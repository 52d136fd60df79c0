package set

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/internal/base/cidr"
	"sheaf/tools/sheaf/internal/base/display"
)

// This file finds what else it takes if reach names the LAN of another site. The hub opens such a LAN only for an entry
// that is at least as specific, and the replies need an entry of their own.

// A member is a site with what the hub's files say about it.
type member struct {
	name  string
	reach config.Reach
	// lans has its subnets as the hub sees them, and addresses its tunnel addresses.
	lans, addresses []netip.Prefix
}

// members describes the sites in the hub's files. The hub must be in TUN mode, or enrol sites.
func (c *command) members() (all []member) {
	peers, _ := engine.InspectPeers(c.cfg) // A bad file is not in effect.
	tunnel := c.tunnelPrefixes()
	for i := range peers {
		m := member{name: peers[i].Name}
		// The files have been validated.
		m.reach, _ = config.ParseReach(setkeys.AccessOf(c.cfg, peers[i].Site).Reach(peers[i].Reach))
		for _, p := range config.List(peers[i].Allowed) {
			if slices.ContainsFunc(tunnel, p.Overlaps) {
				m.addresses = append(m.addresses, p)
			} else {
				m.lans = append(m.lans, p)
			}
		}
		all = append(all, m)
	}
	return all
}

// opens reports whether the hub lets the site send to some addresses of another site's subnet, on every port.
func (m *member) opens(subnet netip.Prefix) bool {
	return m.reach.Peers ||
		slices.ContainsFunc(m.reach.Prefixes, func(p netip.Prefix) bool { return cidr.Covers(subnet, p) })
}

// clients returns the subnets from which the site's clients connect.
func (m *member) clients() []netip.Prefix {
	if len(m.lans) > 0 {
		return m.lans
	}
	return m.addresses
}

// A siteToSite holds the entries of reach that are missing between sites. The zero value lacks none.
type siteToSite struct {
	// refused lists the LANs that only a wider entry names.
	refused prefixSet
	// wide lists those wider entries, unless they also cover a network of the hub.
	wide prefixSet
	// replies has, by site, the subnets to which it may not reply.
	replies map[string]prefixSet
	// limits has, by site, the reason why it cannot reach a destination.
	limits map[string]string
}

type prefixSet map[netip.Prefix]bool

// add examines a destination for a site. If isForServers is set, the destination also covers a network of the hub, and
// may not be meant for the other sites.
func (s *siteToSite) add(from *member, destination netip.Prefix, all []member, isForServers bool) {
	if s.limits == nil {
		*s = siteToSite{
			refused: prefixSet{},
			wide:    prefixSet{},
			replies: map[string]prefixSet{},
			limits:  map[string]string{},
		}
	}
	for i := range all {
		to := &all[i]
		for _, lan := range to.lans {
			switch {
			case to.name == from.name || !lan.Overlaps(destination):
			case destination.Bits() >= lan.Bits() || from.opens(lan):
				s.addReplies(to, from, lan)
			default:
				s.refused[lan] = true
				if !isForServers {
					s.wide[destination] = true
					s.limits[from.name] = "the hub refuses the other sites' LANs until you run the command below"
				}
			}
		}
	}
}

func (s *siteToSite) addReplies(server, client *member, lan netip.Prefix) {
	for _, subnet := range client.clients() {
		if subnet.Addr().Is4() != lan.Addr().Is4() || server.opens(subnet) {
			continue
		}
		if s.replies[server.name] == nil {
			s.replies[server.name] = prefixSet{}
		}
		s.replies[server.name][subnet] = true
		s.limits[client.name] = "the other site cannot reply until you run the command below"
	}
}

// writeSiteToSite prints the commands that add the missing entries.
func (c *command) writeSiteToSite(s *siteToSite) {
	isCut := len(s.replies) > maxNames
	argument := func(subnets prefixSet) string {
		sorted := slices.SortedFunc(maps.Keys(subnets), netip.Prefix.Compare)
		isCut = isCut || len(sorted) > maxNames
		return "reach+=" + strings.ReplaceAll(display.List(sorted[:min(len(sorted), maxNames)]), " ", "")
	}
	if len(s.refused) > 0 {
		fmt.Fprintf(c.out,
			"\nA wide prefix does not open the LAN of another site. If the sites should reach those LANs, run:\n  %s\n",
			c.commandLine(argument(s.refused)))
	}
	if wide := c.removable(s.wide); len(wide) > 0 && !isCut {
		fmt.Fprintf(c.out,
			"A site declines a route that contains its own network. If the sites need nothing else in the wide prefix, remove it:\n  %s\n",
			c.commandLine("reach-="+strings.ReplaceAll(display.List(wide), " ", "")))
	}
	if len(s.replies) > 0 {
		fmt.Fprintln(c.out, "\nReplies between sites need reach too. To permit them, run:")
	}
	for _, name := range slices.Sorted(maps.Keys(s.replies))[:min(len(s.replies), maxNames)] {
		fmt.Fprintf(c.out, "  %s\n", c.sheaf("set --site "+display.ShellQuote(name)+" "+argument(s.replies[name])))
	}
	if isCut {
		fmt.Fprintln(c.out, "Then repeat this command, which names the next ones.")
	}
}

// removable returns those of the added prefixes that reach-= can remove in the command's scope.
func (c *command) removable(added prefixSet) []netip.Prefix {
	return slices.DeleteFunc(slices.SortedFunc(maps.Keys(added), netip.Prefix.Compare), func(p netip.Prefix) bool {
		isSame := func(destination string) bool { return setkeys.RouteTo(destination) == p }
		return c.scope.Site != "" && c.cfg.Sites != nil && slices.ContainsFunc(c.cfg.Sites.Reach, isSame)
	})
}
