//go:build linux

package simulate

import (
	"context"
	"net"
	"net/netip"
	"os"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A siteRouter is the host of a site's gateway. It sends the devices' packets to the gateway if the rules select
// them, and otherwise over the direct path, with NAT. It applies the rules in both directions, as strict rp_filter does.
//
//	devices --- router --- site gateway ~~~~~~ hub --- broker
//	              +------------ NAT ---------------------+
//	                                  one link
//
// The router does not track connections, so a gateway can reset a direct connection only when its device next sends.
type siteRouter struct {
	// hasOneHost is set if all devices have the address of the first.
	hasOneHost bool

	site   *site
	public netip.Addr
	kernel *host // kernel has the router's own sockets.
	// toServer takes ownership of a packet at the far end of the direct path.
	toServer func(packet []byte)
	// onInstall is called when a gateway has installed its rules for a server.
	onInstall func()
}

// Each device has its own range of ports, below those of the router's sockets. The NAT thereby needs no table.
const portsPerDevice = 3000

func firstPortOf(device int) uint16 { return uint16(1+device) * portsPerDevice }

// publicAddr returns the address at which a server sees the direct path.
func publicAddr(ipv6 bool) netip.Addr {
	if ipv6 {
		return netip.MustParseAddr("2001:db8::1")
	}
	return netip.MustParseAddr("198.51.100.1")
}

// relayAddr returns the address from which the hub relays.
func relayAddr(ipv6 bool) netip.Addr { return lanAddr(1, 101, ipv6) }

// newSiteRouter adds the direct path between the network of a site and that of its hub.
func newSiteRouter(devices, centre *lan, ipv6 bool) *siteRouter {
	s := devices.site
	r := &siteRouter{site: s, public: publicAddr(ipv6), toServer: centre.receive}
	r.kernel = newHost(r.sendDirectly, r.public)
	r.kernel.actLikeLinux(s.w.plan.link)
	s.router, devices.route, centre.route = r, r.fromDevice, r.fromCentre
	return r
}

// CanSteer and Steer let a gateway's port stand for a host with policy rules.
func (p *process) CanSteer(netip.Addr) error { return nil }

func (p *process) Steer(server netip.AddrPort, sources []netip.Prefix, _ bool) error {
	var hasChanged bool
	p.site.w.locked(func() {
		if p.steered == nil {
			p.steered = map[netip.AddrPort][]netip.Prefix{}
		}
		hasChanged = !p.killed && !slices.Equal(p.steered[server], sources)
		p.steered[server] = sources
	})
	if r := p.site.router; r != nil && hasChanged {
		r.noteRules(p, len(sources) > 0)
	}
	return nil
}

// noteRules learns that a gateway has installed its rules, or has removed them.
func (r *siteRouter) noteRules(p *process, areInstalled bool) {
	w := r.site.w
	w.note("RULES installed: %v", areInstalled)
	switch {
	case areInstalled:
		r.onInstall()
	case !read(w, &p.stopping) && !r.hasLackedMemory():
		w.find(rulesRemoved, "the gateway still runs")
	}
}

// hasLackedMemory reports whether the gateway has been out of memory. If a device then needs the direct path, the
// gateway cannot take it there, and gives the server back to its host.
func (r *siteRouter) hasLackedMemory() bool {
	w := r.site.w
	w.mu.Lock()
	defer w.mu.Unlock()
	isLimit := func(f fault) bool { return f.name == "memory-limit" && f.site == r.site.number }
	return slices.ContainsFunc(w.past, isLimit) || slices.ContainsFunc(w.active, func(f *fault) bool { return isLimit(*f) })
}

// steers reports whether the rules of a running or restarting gateway select a connection.
func (s *site) steers(client, server netip.AddrPort) (selected bool) {
	s.w.locked(func() {
		var sources []netip.Prefix
		if d := s.departure; d != nil {
			sources = d.process.steered[server]
		} else if p := s.process; p != nil && !p.closed {
			sources = p.steered[server]
		}
		selected = slices.ContainsFunc(sources, func(from netip.Prefix) bool { return from.Contains(client.Addr()) })
	})
	return selected
}

// fromDevice takes ownership of a device's packet.
func (r *siteRouter) fromDevice(packet []byte) {
	from, to, segment := dissect(packet)
	switch {
	case segment == nil:
	case r.site.steers(from, to):
		r.site.toGateway(packet)
	default:
		ip := networkHeader(packet)
		segment.UpdateChecksumPseudoHeaderAddress(ip.SourceAddress(), r.public, true)
		setAddresses(ip, r.public, to.Addr())
		r.sendDirectly(packet)
	}
}

// accepts reports whether the router passes on a packet of the gateway. The packet is borrowed.
func (r *siteRouter) accepts(packet []byte) bool {
	from, to, segment := dissect(packet)
	return segment == nil || r.site.steers(to, from)
}

func (r *siteRouter) sendDirectly(packet []byte) {
	r.site.uplink.sendBesideTunnel(packet, r.toServer)
}

// fromCentre takes ownership of a packet that leaves the hub's network.
func (r *siteRouter) fromCentre(packet []byte) {
	hub := r.site.other()
	if _, to, _ := dissect(packet); to.Addr() == r.public {
		hub.uplink.sendBesideTunnel(packet, r.receiveDirectly)
	} else {
		hub.toGateway(packet)
	}
}

func (r *siteRouter) receiveDirectly(packet []byte) {
	from, to, segment := dissect(packet)
	device := int(to.Port())/portsPerDevice - 1
	if device >= maxClients {
		if segment != nil {
			r.kernel.states.receivedIntact(segment)
		}
		r.kernel.receive(packet)
		r.site.noteActivity()
		return
	}
	if r.hasOneHost {
		device = 0
	}
	inner := netip.AddrPortFrom(lanAddr(r.site.number, device, r.public.Is6()), to.Port())
	if segment == nil || r.site.steers(inner, from) {
		return
	}
	segment.UpdateChecksumPseudoHeaderAddress(r.public, inner.Addr(), true)
	setAddresses(networkHeader(packet), from.Addr(), inner.Addr())
	r.site.lan.receive(packet)
}

// setAddresses rewrites an IP header, and leaves the checksum of its payload alone.
func setAddresses(ip header.Network, from, to netip.Addr) {
	ip.SetSourceAddress(from)
	ip.SetDestinationAddress(to)
	if v4, ok := ip.(header.IPv4); ok {
		v4.SetChecksum(0)
		v4.SetChecksum(^v4.CalculateChecksum())
	}
}

// sendBesideTunnel takes ownership of a packet of the direct path, and puts it on the link.
func (u *uplink) sendBesideTunnel(packet []byte, deliver func([]byte)) {
	u.site.w.locked(func() {
		u.sendLocked(&transit{data: packet, tcp: true, direct: true, deliver: func() { deliver(packet) }})
	})
}

// A routerPort is the port of a gateway that can also open sockets on the direct path.
type routerPort struct{ *process }

func (p routerPort) DialDirect(ctx context.Context, server netip.AddrPort) (net.Conn, error) {
	if read(p.site.w, &p.killed) {
		return nil, net.ErrClosed
	}
	conn, err := p.site.router.kernel.dial(ctx, server, 0)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", err)}
	}
	p.own(conn)
	return conn, nil
}
