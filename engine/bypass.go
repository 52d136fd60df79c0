package engine

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/internal/health/bypass"
	"sheaf/engine/internal/health/verdict"
	"sheaf/engine/internal/host/hostconns"
	"sheaf/engine/internal/host/underlay"
	"sheaf/engine/internal/routing/peers"
	"sheaf/engine/internal/routing/routes"
	"sheaf/engine/status"
	"sheaf/internal/base/addrscope"
)

// This file gathers what package bypass needs to know about the gateway.

// findBypass updates the peers' evidence on the connections that pass beside the tunnel, if that is due.
func (r *reporter) findBypass() {
	if r.bypass != nil {
		r.bypass.Run(r.scanHost)
	}
}

// scanHost returns how long the scan took, without its wait for a reload.
func (r *reporter) scanHost() time.Duration {
	r.live.mu.Lock()
	cfg := r.live.inEffect()
	r.live.mu.Unlock()
	start := time.Now()
	host := &bypass.Host{
		IsOwn: hostAddresses(), IsBroker: r.termination.split.IsBrokerPort, Uptime: r.clock.Now(), Sockets: hostconns.Sockets, Tracked: hostconns.Tracked,
	}
	members := map[*peers.Peer]*bypass.Member{}
	site, hub := r.bypassAtSite(cfg, host), r.bypassAtHub(cfg, host, members)
	var hubs []*peers.Peer
	for _, p := range r.path.peers.Active() {
		remote := p.Remote()
		switch {
		case !remote.IsValid():
			p.SetBypass(nil)
		case p.IsHub(cfg):
			hubs, site.Hubs = append(hubs, p), append(site.Hubs, remote)
		default:
			members[p] = r.path.peers.Member(p, remote.Addr())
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
		return 0
	}
	gaps := bypass.Scan(host, finders...)
	for p, m := range members {
		p.SetBypass(hub.Evidence(m, gaps))
	}
	reportAtSite(cfg, site, hubs, gaps)
	return time.Since(start)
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

func (r *reporter) bypassAtSite(cfg *Config, host *bypass.Host) *bypass.Site {
	var adopted []status.Steering
	if r.site != nil {
		adopted = r.site.steering.Status()
	}
	// The steering follows the configuration a moment later, and a server that was given back has no subnets.
	adopted = slices.DeleteFunc(adopted, func(s status.Steering) bool {
		return !slices.ContainsFunc(cfg.Adopted, func(a config.AdoptedServer) bool { return a.Server == s.Server })
	})
	return &bypass.Site{
		Host: host, Forwards: cfg.TUN != nil && hostconns.Forwards(), Adopted: adopted, Subnets: cfg.AdoptedFrom,
		IsTunnelled: func(a netip.Addr) bool { return r.router.Locate(a).Zone == routes.ZonePeers },
	}
}

// reportAtSite gives a site's evidence to one of its hubs, so that each problem is shown once. That is
// a selected hub from which the site takes settings, if there is one.
func reportAtSite(cfg *Config, site *bypass.Site, hubs []*peers.Peer, gaps bypass.Gaps) {
	rank := func(p *peers.Peer) (n int) {
		if p.Role.Spare.Load() {
			n++
		}
		if p.HubObstacle() == verdict.NoSettings {
			n += 2
		}
		return n
	}
	slices.SortFunc(hubs, func(a, b *peers.Peer) int { return cmp.Or(rank(a)-rank(b), cmp.Compare(a.Name, b.Name)) })
	for i, p := range hubs {
		switch {
		case i > 0:
			p.SetBypass(nil)
		case cfg.Adopt != nil && !*cfg.Adopt:
			p.SetBypass(site.Evidence(gaps, verdict.Declined))
		case cfg.TUN == nil:
			p.SetBypass(site.Evidence(gaps, verdict.Userspace))
		default:
			p.SetBypass(site.Evidence(gaps, p.HubObstacle()))
		}
	}
}

func (r *reporter) bypassAtHub(cfg *Config, host *bypass.Host, members map[*peers.Peer]*bypass.Member) *bypass.Hub {
	hub := &bypass.Hub{Host: host}
	if cfg.Enrol != nil {
		hub.Endpoint, _, _ = net.SplitHostPort(cfg.Enrol.Endpoint)
	}
	if a := r.path.tunnel.Addr(); a != nil {
		listen, _ := netip.ParseAddrPort(a.String())
		hub.Port = listen.Port()
	}
	hub.OwnerOf = func(client netip.Addr, server netip.AddrPort) (*bypass.Member, bool) {
		route := r.router.Locate(client).Route
		if route == nil || route.NextHop == nil {
			return nil, false
		}
		p, reach := route.NextHop, route.NextHop.Reach.Load()
		inReach := reach == nil || slices.Contains(reach.Services, server) || r.router.Locate(server.Addr()).Within(reach, server.Addr())
		return members[p], inReach || p.Adopted.Has(server) || !addrscope.IsPublic(server.Addr())
	}
	return hub
}
