package setcmd

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"sheaf/internal/store/setkeys"
	"sheaf/tools/sheaf/internal/display"
	"sheaf/tools/sheaf/internal/firewall"
	"sheaf/tools/sheaf/internal/hostsetup"
)

// This file chooses the address at which an adopted server sees the devices.

const (
	useDeviceAddresses = setkeys.KeyDeviceAddresses + "=true"
	useHubAddress      = setkeys.KeyDeviceAddresses + "=false"
)

// chooseSource says where a server will see the devices. It turns device_addresses on for a server that gets its first
// certificate, unless the command names that key or this host would drop such connections.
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
			a.note("Warning: %s has no effect, because it needs TUN mode and a broker at one of this host's addresses.", setkeys.KeyDeviceAddresses)
		}
	}
}

func (c *command) chooseSourceOnHost(ctx context.Context, a *adoptee, conn *connection) {
	isChosen := isNamed(c.tableChanges, setkeys.KeyDeviceAddresses)
	if isChosen && !a.table.DeviceAddresses {
		a.noteHubAddress(conn)
		return
	}
	var isCertain bool
	a.obstacle, isCertain = c.network.firewall.FindObstacle(ctx, c.pathsTo(a, conn))
	if isNew := setkeys.AdoptionOf(c.cfg, a.table.Server).Certificate == ""; isNew && !isChosen {
		a.table.DeviceAddresses = a.obstacle == nil
	}
	if !a.table.DeviceAddresses {
		a.noteHubAddress(conn)
		if a.obstacle == nil {
			a.note("To let it see each device's own address instead, run:")
			c.noteCommand(a, useDeviceAddresses)
		}
		return
	}
	a.note("In split mode, %s sees each new connection at its device's own or mapped address. In packet mode, it sees the hub's.", a.table.Server)
	if a.obstacle == nil && !isCertain {
		a.note("This host's firewall has a rule that this command cannot evaluate. If that rule drops those addresses, run:")
		c.noteCommand(a, useHubAddress)
	}
}

func (a *adoptee) noteHubAddress(conn *connection) {
	a.note("%s sees the devices at the hub's address %v, which its access rules must not trust more than theirs.", a.table.Server, conn.from)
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
			path.Clients = slices.DeleteFunc(slices.Clone(clients), func(p netip.Prefix) bool { return p.Addr().Is4() != server.Addr().Is4() })
			if len(path.Clients) > 0 || server == conn.address { // A further IP version that no site uses is no obstacle.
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
		if a.obstacle == nil {
			continue
		}
		heading := "The hub keeps its own address for " + a.table.Server
		advice, change := "Once that path is open, let the broker see each device's address", useDeviceAddresses
		if a.table.DeviceAddresses {
			heading = "Warning: the devices may not reach " + a.table.Server + " through the tunnel"
			advice, change = "If that path stays closed, use the hub's address", useHubAddress
		}
		fmt.Fprintf(c.out, "\n%s, because %s.\n", heading, display.OneLine(a.obstacle.Reason))
		hostsetup.Local().WriteRules(c.out, a.obstacle.Fix)
		fmt.Fprintf(c.out, "\n%s:\n  %s\n", advice, c.adoptAgain(a, change))
	}
}
