package setcmd

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/store/setkeys"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// maxReturnRoutes limits the routes to the sites that are printed for a new LAN.
const maxReturnRoutes = 10

// writeLostRoutes names the routes that a change takes from the sites, and says how to restore them.
func (c *command) writeLostRoutes(earlier setkeys.Access, changes []setkeys.Change) {
	now := c.file.Access()
	if lost := now.LostRoutes(earlier); len(lost) > 0 && len(now.Routes()) > 0 && isNamed(changes, setkeys.KeyRoutes) {
		list := display.List(lost)
		fmt.Fprintf(c.out, "Warning: the routes no longer include %s, so clients lose any broker there. To restore that, run:\n  %s\n",
			list, c.commandLine("routes+="+strings.ReplaceAll(list, " ", "")))
	}
	if now.SendsRoutes() && !earlier.SendsRoutes() && c.cfg.Enrol != nil {
		fmt.Fprintln(c.out, "These routes replace those in a site's own file, including any that you added there.")
	}
}

// writeHostSteps prints what the hosts need for the destinations that a change has added or adopted.
func (c *command) writeHostSteps(ctx context.Context, earlier setkeys.Access) {
	added := c.file.Access().NewDestinations(earlier)
	var adopted []netip.AddrPort
	for _, a := range c.adoptees {
		adopted = append(adopted, a.onHost...)
	}
	if len(added)+len(adopted) == 0 || c.cfg.TUN == nil {
		return
	}
	tunnel := c.tunnelPrefixes()
	host, remote := hostsetup.Local(), c.sitePrefixes(tunnel)
	g := hostsetup.Gateway{Tunnel: c.cfg.TUN.Name, Brokers: adopted, Protocols: c.cfg.Bindings(), Remote: remote[:min(len(remote), maxReturnRoutes)]}
	for _, destination := range added {
		lans := host.HubLANs([]netip.Prefix{setkeys.RouteTo(destination)}, tunnel)
		g.LANs = append(g.LANs, lans...)
		if server, err := netip.ParseAddrPort(destination); err == nil && len(lans) == 0 && !setkeys.IsSiteGateway(c.cfg, destination) {
			g.Brokers = append(g.Brokers, server)
		}
	}
	slices.SortFunc(g.LANs, netip.Prefix.Compare)
	g.LANs = slices.Compact(g.LANs)
	host.WriteSteps(ctx, g, c.out)
	if len(g.LANs) > 0 && len(remote) > maxReturnRoutes {
		fmt.Fprintln(c.out, "\nDo the same for the other prefixes in \"sheaf route list\", or for a range that covers them.")
	}
}

// tunnelPrefixes returns the networks of the TUN interface.
func (c *command) tunnelPrefixes() (all []netip.Prefix) {
	for _, own := range c.cfg.TUN.Address {
		all = append(all, own.Masked())
	}
	return all
}

// sitePrefixes returns the tunnel's networks, followed by the LANs of the sites in the scope.
func (c *command) sitePrefixes(tunnel []netip.Prefix) []netip.Prefix {
	all := slices.Clone(tunnel)
	peers, _ := engine.InspectPeers(c.cfg) // A bad file is not in effect.
	for i := range peers {
		if c.scope.Site != "" && peers[i].Name != c.scope.Site {
			continue
		}
		for _, p := range config.List(peers[i].Allowed) {
			if !slices.ContainsFunc(tunnel, p.Overlaps) {
				all = append(all, p)
			}
		}
	}
	return all
}
