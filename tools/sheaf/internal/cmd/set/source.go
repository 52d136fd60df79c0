package set

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"sheaf/engine"
	"sheaf/engine/config/setkeys"
	"sheaf/tools/sheaf/internal/base/display"
	"sheaf/tools/sheaf/internal/brokercheck"
	"sheaf/tools/sheaf/internal/firewall"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// This file chooses the address at which an adopted server sees the devices.

const (
	useDeviceAddresses = setkeys.KeyDeviceAddresses + "=true"
	useHubAddress      = setkeys.KeyDeviceAddresses + "=false"
)

// chooseSource says where a server will see the devices. It turns device_addresses on for a server that gets its first
// certificate, unless the command names that key or no handshake from the sites' addresses succeeds.
func (c *command) chooseSource(ctx context.Context, a *adoptee, conn *connection) {
	isOnHost := conn.from == conn.address.Addr() && c.cfg.TUN != nil
	switch {
	case isOnHost && !conn.isBehindNAT && a.table.Certificate == "":
		a.onHost = []netip.AddrPort{conn.address}
	case !hasRelay:
	case isOnHost && a.table.Certificate != "":
		c.chooseSourceOnHost(ctx, a, conn)
	default:
		a.noteHubAddress(conn)
		if a.table.DeviceAddresses {
			a.note("Warning: %s has no effect, because it needs TUN mode and a broker at one of this host's addresses.",
				setkeys.KeyDeviceAddresses)
		}
	}
}

func (c *command) chooseSourceOnHost(ctx context.Context, a *adoptee, conn *connection) {
	isChosen := isNamed(c.tableChanges, setkeys.KeyDeviceAddresses)
	if isChosen && !a.table.DeviceAddresses {
		a.noteHubAddress(conn)
		return
	}
	a.sourceFault = c.network.trySources(ctx, c.client, c.scope.Site,
		c.network.ownListeners(a.addresses, conn), a.serverName())
	if a.refusesSources() {
		a.obstacle = c.network.firewall.FindObstacle(ctx, c.pathsTo(a, conn))
	}
	switch earlier := setkeys.AdoptionOf(c.cfg, a.table.Server); {
	case isChosen:
	case earlier.Certificate == "":
		a.table.DeviceAddresses = a.sourceFault == nil
	case earlier.DeviceAddresses && !a.refusesSources():
		a.sourceFault = nil // A test that could not be made is no reason to doubt an earlier choice.
	}
	if a.table.DeviceAddresses {
		a.note("In split mode, %s sees each new connection at its device's own or mapped address. In packet mode, it sees the hub's.",
			a.table.Server)
		return
	}
	a.noteHubAddress(conn)
	if a.sourceFault == nil {
		a.note("To let it see each device's own address instead, run:")
		c.noteCommand(a, useDeviceAddresses)
	}
}

// trySources has a running hub test a server from the addresses of one site, or of all if the
// name is empty. The hub may be nil.
func trySources(
	ctx context.Context, hub *engine.Client, site string, servers []netip.AddrPort, serverName string,
) error {
	if hub == nil {
		return errors.New("no gateway has answered that could test the broker from a site's address")
	}
	sites, err := listSites(ctx, hub, site)
	if err != nil {
		return err
	}
	return brokercheck.TrySources(ctx, hub, sites, servers, serverName)
}

// refusesSources reports whether the server has accepted the hub's own address, but not that of a site.
func (a *adoptee) refusesSources() bool {
	_, ok := errors.AsType[*brokercheck.SourceError](a.sourceFault)
	return ok
}

func (a *adoptee) noteHubAddress(conn *connection) {
	a.note("%s sees the devices at the hub's address %v, which its access rules must not trust more than theirs.",
		a.table.Server, conn.from)
}

// pathsTo returns the paths from the sites to a server on this host. The sites' gateways and their LANs have separate
// paths, because a firewall may accept only one of the two.
func (c *command) pathsTo(a *adoptee, conn *connection) (paths []firewall.ServerPath) {
	gateways := c.tunnelPrefixes()
	lans := c.sitePrefixes(gateways)[len(gateways):]
	for _, server := range c.network.ownListeners(a.addresses, conn) {
		path := firewall.ServerPath{Tunnel: cmp.Or(c.cfg.TUN.Name, "sheaf0"), Server: server, Target: conn.target}
		if server != conn.address {
			path.Target, _ = c.network.forwardedTo(server, nil)
		}
		for _, clients := range [][]netip.Prefix{gateways, lans} {
			path.Clients = slices.DeleteFunc(slices.Clone(clients), func(p netip.Prefix) bool {
				return p.Addr().Is4() != server.Addr().Is4()
			})
			// A further IP version that no site uses is no obstacle.
			if len(path.Clients) > 0 || server == conn.address {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// ownListeners returns the address of a connection to this host, followed by the server's other addresses on this host.
func (n network) ownListeners(addresses []netip.Addr, conn *connection) []netip.AddrPort {
	all := []netip.AddrPort{conn.address}
	for _, a := range addresses {
		server := netip.AddrPortFrom(a, conn.address.Port())
		if server != conn.address && n.source(net.TCPAddrFromAddrPort(server)) == a {
			all = append(all, server)
		}
	}
	return all
}

// writeObstacles says what keeps the devices' own addresses from the adopted servers, and how to change that.
func (c *command) writeObstacles() {
	for _, a := range c.adoptees {
		if a.sourceFault == nil {
			continue
		}
		heading := "The hub keeps its own address for " + a.table.Server
		advice := "Once that has changed, let the broker see each device's address"
		change := useDeviceAddresses
		if a.table.DeviceAddresses {
			heading = "Warning: the devices may not reach " + a.table.Server + " through the tunnel"
			advice = "If they take the direct path, use the hub's address"
			change = useHubAddress
		}
		fmt.Fprintf(c.out, "\n%s, because %s.\n", heading, display.OneLine(a.sourceFault.Error()))
		if a.obstacle != nil {
			fmt.Fprintf(c.out, "On this host, %s.\n", display.OneLine(a.obstacle.Reason))
			hostsetup.Local().WriteRules(c.out, a.obstacle.Fix)
		} else if a.refusesSources() {
			fmt.Fprintf(c.out, "Check %s.\n", brokercheck.SourceSuspects)
		}
		fmt.Fprintf(c.out, "\n%s:\n  %s\n", advice, c.adoptAgain(a, change))
	}
}
