package engine

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"sheaf/engine/config"
	"sheaf/engine/internal/adoption/packetleg"
	"sheaf/engine/internal/adoption/steer"
	"sheaf/engine/internal/adoption/tlsterm"
	"sheaf/engine/internal/datapath/hosttcp"
	"sheaf/engine/internal/datapath/reflector"
	"sheaf/engine/internal/datapath/split"
	"sheaf/engine/internal/fleet/settings"
	"sheaf/engine/internal/routing/legs"
	"sheaf/engine/internal/routing/peers"
	"sheaf/engine/internal/routing/routes"
)

// steering connects a site's adopted servers to its hubs and its host. It is nil at a gateway without settings_from.
type steering struct {
	*steer.Site
	hubs  legs.Hubs
	hosts *hosttcp.Terminator
	split *split.Proxy
	// dialing has the connections of packets in the slim build, and is nil otherwise.
	dialing *reflector.Side
	// packets opens the connections through the tunnel in packet mode.
	packets *packetleg.Dialer
	// keyless has the servers whose TLS the hub can sign for.
	keyless tlsterm.KeylessServers
	// forwardCheck may be nil. It does not change once the gateway runs.
	forwardCheck func(tunnel string, subnet netip.Prefix, server netip.AddrPort) error
}

// A steeringPort is a port whose host can send it the connections to single servers, as a TUN interface is.
type steeringPort interface {
	steer.Rules
	CanSteer(server netip.Addr) error
}

var errNoSteeringPort = errors.New("the site's gateway has no [tun] table")

// openSteering prepares a site for adopted servers. It must be called before the rules of an earlier run are removed.
func (g *Gateway) openSteering() {
	if g.site == nil {
		return
	}
	s := &steering{packets: packetleg.New(g.relayStackConfig()), hosts: g.hosts, split: g.split, dialing: g.hosts.NewDialingSide()}
	s.keyless.Reserve, s.keyless.Log = g.hosts.ReserveTLS, g.log
	if s.dialing != nil {
		s.packets = packetleg.InKernel(s.dialing)
	}
	g.closers.push(s.packets.Close)
	cfg := steer.Config{
		Clock: g.clock.Now, Log: g.log, IsOwn: g.router.IsOwn, Hub: &s.hubs, Reset: g.resetConnection, OnProblem: g.site.Wake,
		ToClient: func(packet []byte) { _ = g.local.write([][]byte{packet}) }, // The port fails only when it is closed.
	}
	if port, ok := g.local.main.(steeringPort); ok {
		cfg.Rules = port
	}
	if port, ok := g.local.main.(legs.DirectPort); ok && g.hosts.TakesPackets() {
		cfg.Paths = &steer.Paths{
			Terminator: g.hosts, Streams: g.split,
			Tunnel: legs.Tunnel{Hubs: &s.hubs, Keyless: &s.keyless, Packets: s.packets},
			Direct: legs.Direct{Port: port, TUN: g.local.tun, Hosts: g.hosts},
		}
	}
	if tun := g.local.tun; tun != nil {
		cfg.Conns, cfg.Forwards, cfg.Overrides = steer.Kernel{}, steer.Kernel{}, tun
		cfg.IsFirewallUnread, cfg.Probe = g.isFirewallUnread, g.Probe
		// The interface fails only when it is closed.
		cfg.ToHost = func(packet []byte) { _ = tun.Write([][]byte{packet}) }
		cfg.Orphaned, _ = tun.Unsteered() // Removing those rules reports the same error.
	}
	s.Site = steer.New(cfg)
	g.hosts.Handlers.Chooser = s.Site
	g.steering = s
}

// newDetour returns what the packet path must consult beside its routes.
func (g *Gateway) newDetour() detour {
	r := &reflecting{detour: noDetour{}, reflector: g.reflection.Reflector()}
	if g.steering != nil {
		r.detour, r.dialing = g.steering, g.steering.dialing
	}
	if r.reflector == nil {
		return r.detour
	}
	return r
}

// SetForwardCheck sets a function that says why the host's firewall would drop the connections from a subnet to a server
// behind the named TUN interface, or returns nil. A site leaves such connections to an adopted server on their direct
// path. SetForwardCheck must be called before [Gateway.Run], and the function is not called concurrently.
func (g *Gateway) SetForwardCheck(check func(tunnel string, subnet netip.Prefix, server netip.AddrPort) error) {
	if g.steering != nil {
		g.steering.forwardCheck = check
	}
}

// site returns nil if s is nil.
func (s *steering) site() *steer.Site {
	if s == nil {
		return nil
	}
	return s.Site
}

// hubFor returns the hub through which new connections reach a server, or nil. The receiver may be nil.
func (s *steering) hubFor(server netip.AddrPort) *peers.Peer {
	if !s.site().Carries(server) {
		return nil
	}
	return s.hubs.InUse()
}

// isHub reports whether a peer is one that settings_from names. The receiver may be nil.
func (s *steering) isHub(p *peers.Peer) bool { return s != nil && s.hubs.Has(p) }

// startSteering steers the adopted servers, and returns the function that gives them back and waits for that.
func (g *Gateway) startSteering() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var site sync.WaitGroup
	if g.steering != nil {
		site.Go(func() { g.steering.Run(ctx) })
	}
	return func() {
		cancel()
		site.Wait()
		if g.steering != nil {
			_ = g.steering.packets.Close() // Gateway.Close reports the error.
		}
	}
}

// Adopt implements [settings.Gateway].
func (g siteGateway) Adopt(cfg *Config, hubs []config.Peer, host settings.Host) (problem string) {
	var selected []*peers.Peer
	for i := range hubs {
		if p := g.peers.ByName(hubs[i].Name); p != nil {
			selected = append(selected, p)
		}
	}
	g.steering.hubs.Set(selected)
	survey := steer.Survey{
		Subnets: cfg.AdoptedFrom, Addresses: host.Addresses, LANs: host.LANs, Unsupported: g.cannotSteer,
		RouteOf: func(a netip.Addr) (peer string, isHub bool) {
			if route := g.router.PeerRoute(a); route != nil && route.NextHop != nil {
				return route.NextHop.Name, slices.Contains(selected, route.NextHop)
			}
			return "", false
		},
		Blocked: func(subnet netip.Prefix, server netip.AddrPort) error {
			return g.blocksSubnet(selected, subnet, server)
		},
		Dropped: g.firewallDrops,
	}
	if !g.hosts.HasRedirectPort() { // A redirected connection would keep the container's address.
		survey.Containers = host.Containers
	}
	for _, s := range cfg.Adopted {
		survey.Servers = append(survey.Servers, steer.Plan{Server: s.Server, TLS: s.TLS})
	}
	for i := range cfg.Peers {
		if a, err := netip.ParseAddrPort(cfg.Peers[i].Endpoint); err == nil {
			survey.Endpoints = append(survey.Endpoints, a)
		}
	}
	_, withKeys := adoptedAtHub(cfg)
	g.steering.keyless.Set(withKeys)
	g.steering.Configure(survey)
	return g.steering.Problem()
}

// cannotSteer returns why the host cannot send the gateway its connections to an address, or nil.
func (g *Gateway) cannotSteer(server netip.Addr) error {
	port, ok := g.local.main.(steeringPort)
	if !ok {
		return errNoSteeringPort
	}
	return port.CanSteer(server)
}

// blocksSubnet returns why the gateway or the firewall would drop the packets between a subnet and an adopted server, or nil.
func (g *Gateway) blocksSubnet(hubs []*peers.Peer, subnet netip.Prefix, server netip.AddrPort) error {
	a := subnet.Addr()
	if g.cfg.VM != nil && slices.ContainsFunc(config.GuestNetworks(g.cfg.VM), subnet.Overlaps) {
		return fmt.Errorf("the guests in %v reach it through the host", subnet)
	}
	zone := g.router.Locate(a).Zone
	if subnet.IsSingleIP() && zone == routes.ZoneGateway { // The host always gets the replies to its own connections.
		return nil
	}
	isHere := zone == routes.ZoneLocal || zone == routes.ZoneGateway
	for _, hub := range hubs {
		reach := hub.Reach.Load()
		isListed := reach != nil && slices.ContainsFunc(reach.Prefixes, func(p netip.Prefix) bool { return p.Contains(a) && p.Bits() <= subnet.Bits() })
		if reach != nil && !isListed && !(reach.Local && isHere) {
			return fmt.Errorf("the site's reach setting for %s does not include %v", hub.Name, subnet)
		}
	}
	return g.firewallDrops(subnet, server)
}

// firewallDrops returns why the host's firewall would not forward a subnet's connections to an adopted server, or nil.
func (g *Gateway) firewallDrops(subnet netip.Prefix, server netip.AddrPort) error {
	if check := g.steering.forwardCheck; check != nil && g.local.tun != nil {
		return check(g.local.tun.Name(), subnet, server)
	}
	return nil
}
