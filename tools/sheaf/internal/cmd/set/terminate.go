package set

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"sheaf/engine/config"
	"sheaf/engine/config/configedit"
	"sheaf/engine/config/setkeys"
	"sheaf/internal/base/boundedfile"
	"sheaf/internal/base/cidr"
)

// extendTerminate adds new destinations to the [terminate] table of a hub in userspace mode, which connects to nothing
// else. It returns a clause that says what is left to do, or "".
func (c *command) extendTerminate(added []string) string {
	if len(added) == 0 || c.cfg.Terminate == nil || c.cfg.Enrol == nil {
		return ""
	}
	servers, missing := c.terminatedWith(added)
	if len(missing) == 0 {
		return ""
	}
	list := strings.Join(missing, ", ")
	if c.hasLocalReach() {
		return fmt.Sprintf(
			`[terminate] lacks %s: add it by hand, which also opens it to the peers whose reach is "local", and restart the hub`,
			list)
	}
	if err := saveTerminated(c.gateway.ConfigPath(), servers); err != nil {
		return fmt.Sprintf("[terminate] lacks %s (%v): add it by hand, and restart the hub", list, err)
	}
	if c.client == nil {
		return ""
	}
	return fmt.Sprintf("%s is new in [terminate], so the hub needs a restart", list)
}

// terminatedWith returns the hub's servers together with some destinations, and those of them that it has lacked.
func (c *command) terminatedWith(added []string) (servers configedit.Terminated, missing []string) {
	servers.Prefixes = config.List(c.cfg.Terminate.Prefixes)
	servers.Map = maps.Clone(c.cfg.Terminate.Map)
	pools := c.tunnelPrefixes()
	atSites := slices.Clone(pools)
	for _, m := range c.members() {
		atSites = append(atSites, m.lans...)
	}
	for _, destination := range added {
		route := setkeys.RouteTo(destination)
		server, _ := netip.ParseAddrPort(destination) // A prefix leaves it zero.
		isOwn := slices.ContainsFunc(pools, func(p netip.Prefix) bool { return p.Addr().Next() == server.Addr() })
		isAtSite := cidr.AnyCovers(atSites, route)
		if (isAtSite && !isOwn) || c.hasTableFor(server) {
			continue
		}
		isNew := servers.AddPrefix(route)
		if isOwn {
			isNew = servers.AddOwnPort(server) || isNew
		}
		if isNew {
			missing = append(missing, destination)
		}
	}
	return servers, missing
}

// hasTableFor reports whether an [[upstream]] or [[tls]] table says where the connections to a server go.
func (c *command) hasTableFor(server netip.AddrPort) bool {
	return slices.ContainsFunc(c.cfg.Upstreams, func(u config.Upstream) bool {
		return slices.Contains(u.Addresses(), server)
	}) ||
		slices.ContainsFunc(c.cfg.TLS, func(t config.TLS) bool {
			return t.To != "" && slices.Contains(t.Servers, server.String())
		})
}

// hasLocalReach reports whether a peer may reach whatever [terminate] lists.
func (c *command) hasLocalReach() bool {
	return slices.ContainsFunc(c.members(), func(m member) bool { return m.reach.Local })
}

func saveTerminated(path string, servers configedit.Terminated) error {
	before, err := boundedfile.Read(path, config.MaxFileSize)
	if err != nil {
		return err
	}
	after, err := servers.Apply(string(before))
	if err != nil {
		return err
	}
	if _, err := config.Parse([]byte(after)); err != nil {
		return err
	}
	return configedit.Swap(path, before, []byte(after))
}
