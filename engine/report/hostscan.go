package report

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/health"
	"sheaf/engine/host/forwarding"
	"sheaf/engine/host/hostconns"
	"sheaf/engine/host/underlay"
	"sheaf/engine/routing/peers"
	"sheaf/engine/routing/routes"
	"sheaf/engine/status"
	"sheaf/internal/base/cidr"
)

// ScanConfig is what [ScanHost] needs to know about the gateway.
type ScanConfig struct {
	Config *config.Config // Config is the configuration in effect.
	Router *routes.Router
	Peers  *peers.Set
	// Listen is nil unless the gateway listens for peers.
	Listen   net.Addr
	Uptime   time.Duration
	IsBroker func(port uint16) bool
	// Steering describes a site's adopted servers. ScanHost overwrites it.
	Steering []status.Steering
}

// ScanHost updates the peers' evidence on the connections that pass beside the tunnel. It reports false if no peer
// is connected, so that it has not read the host's tables.
func ScanHost(g ScanConfig) (hasScanned bool) {
	cfg := g.Config
	host := &health.ScannedHost{
		IsOwn:    hostAddresses(),
		IsBroker: g.IsBroker,
		Uptime:   g.Uptime,
		Sockets:  hostconns.Sockets,
		Tracked:  hostconns.Tracked,
	}
	members := map[*peers.Peer]*health.ConnectedSite{}
	site, hub := g.asSite(host), g.asHub(host, members)
	var hubs []*peers.Peer
	for _, p := range g.Peers.Active() {
		remote := p.Remote()
		switch {
		case !remote.IsValid():
			p.Bypass.Store(nil)
		case isHub(p, cfg):
			hubs = append(hubs, p)
			site.Hubs = append(site.Hubs, remote)
		default:
			members[p] = connectedSite(g.Peers, p, remote.Addr())
			hub.Add(members[p])
		}
	}
	var finders []func(hostconns.Conn)
	if len(hubs) > 0 {
		site.LANs, _ = underlay.LANs()
		site.Containers = underlay.Containers()
		finders = append(finders, site.Find)
	}
	if len(members) > 0 {
		finders = append(finders, hub.Find)
	}
	if len(finders) == 0 {
		return false
	}
	gaps := health.ScanConns(host, finders...)
	for p, m := range members {
		p.Bypass.Store(hub.Evidence(m, gaps))
	}
	reportAtSite(cfg, site, hubs, gaps)
	return true
}

// hostAddresses returns a function that reports whether an address is one of the host's present ones.
func hostAddresses() func(netip.Addr) bool {
	own := map[netip.Addr]bool{}
	all, _ := net.InterfaceAddrs() // Without netlink, the scan reports that it could not look.
	for _, a := range all {
		p, _ := netip.ParsePrefix(a.String())
		own[p.Addr()] = true
	}
	return func(a netip.Addr) bool { return a.IsLoopback() || own[a] }
}

func (g ScanConfig) asSite(host *health.ScannedHost) *health.SiteScan {
	cfg := g.Config
	// The steering follows the configuration a moment later, and a server that was given back has no subnets.
	adopted := slices.DeleteFunc(g.Steering, func(s status.Steering) bool {
		return !slices.ContainsFunc(cfg.Adopted, func(a config.AdoptedServer) bool { return a.Server == s.Server })
	})
	return &health.SiteScan{
		ScannedHost: host, Forwards: cfg.TUN != nil && forwarding.IsAnyOn("/"), Adopted: adopted, Subnets: cfg.AdoptedFrom,
		IsTunnelled: func(a netip.Addr) bool { return g.Router.Locate(a).Zone == routes.ZonePeers },
	}
}

// reportAtSite gives a site's evidence to one of its hubs, so that each problem is shown once. That is
// a selected hub from which the site takes settings, if there is one.
func reportAtSite(cfg *config.Config, site *health.SiteScan, hubs []*peers.Peer, gaps health.ScanGaps) {
	rank := func(p *peers.Peer) (n int) {
		if p.Role.Spare.Load() {
			n++
		}
		if hubObstacle(p) == health.NoSettings {
			n += 2
		}
		return n
	}
	slices.SortFunc(hubs, func(a, b *peers.Peer) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Name, b.Name)) })
	for i, p := range hubs {
		switch {
		case i > 0:
			p.Bypass.Store(nil)
		case cfg.Adopt != nil && !*cfg.Adopt:
			p.Bypass.Store(site.Evidence(gaps, health.Declined))
		case cfg.TUN == nil:
			p.Bypass.Store(site.Evidence(gaps, health.Userspace))
		default:
			p.Bypass.Store(site.Evidence(gaps, hubObstacle(p)))
		}
	}
}

func (g ScanConfig) asHub(host *health.ScannedHost, members map[*peers.Peer]*health.ConnectedSite) *health.HubScan {
	hub := &health.HubScan{ScannedHost: host}
	if table := g.Config.Enrol; table != nil {
		hub.Endpoint, _, _ = net.SplitHostPort(table.Endpoint)
	}
	if g.Listen != nil {
		listen, _ := netip.ParseAddrPort(g.Listen.String())
		hub.Port = listen.Port()
	}
	hub.OwnerOf = func(client netip.Addr, server netip.AddrPort) (*health.ConnectedSite, bool) {
		route := g.Router.Locate(client).Route
		if route == nil || route.NextHop == nil {
			return nil, false
		}
		p := route.NextHop
		reach := route.NextHop.Reach.Load()
		inReach := reach == nil || slices.Contains(reach.Services, server) ||
			g.Router.Locate(server.Addr()).Within(reach, server.Addr())
		return members[p], inReach || p.Adopted.Has(server) || !cidr.IsPublic(server.Addr())
	}
	return hub
}
