// Package underlay keeps the tunnel's own sockets out of the tunnel's routes.
//
// The gateway's own packets to its peers, and its own DNS queries, never enter the tunnel. Where necessary, it adds
// policy rules with priority 32765 for them. These rules need Linux 4.17, and use no firewall mark.
package underlay

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"

	"sheaf/internal/base/boundedfile"
	"sheaf/netstack/tun"
	"sheaf/parsers/ip"
	"sheaf/tunnel"
)

// Network is the host's network as the tunnel uses it in TUN mode. It exempts the tunnel's sockets
// from the tunnel's routes, so a peer's subnets may contain its own outer address or a name server.
type Network struct {
	tunnel.HostNetwork
	// attached is closed once tun is final. Dialing waits for it.
	attached chan struct{}

	mu sync.Mutex
	// tun stays nil if the gateway's set-up fails.
	tun *tun.Interface
	// early holds the listeners that were opened before the interface.
	early []tun.Exemption
}

// New returns a Network whose dials wait until Attach is called.
func New() *Network { return &Network{attached: make(chan struct{})} }

// Attach must be called once, when the interface has its routes. The argument may be nil.
func (u *Network) Attach(tun *tun.Interface) {
	u.mu.Lock()
	u.tun = tun
	early := u.early
	u.mu.Unlock()
	for _, e := range early {
		u.exempt(e)
	}
	close(u.attached)
}

func (u *Network) exempt(e tun.Exemption) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.tun == nil {
		u.early = append(u.early, e)
		return
	}
	u.tun.Exempt(e)
}

func (u *Network) exemptListener(proto uint8, at net.Addr) {
	local, _ := netip.ParseAddrPort(at.String())
	a := local.Addr().WithZone("")
	if a.IsUnspecified() {
		a = netip.Addr{}
	}
	u.exempt(tun.Exemption{Proto: proto, Local: netip.AddrPortFrom(a, local.Port())})
}

// exemptEndpoint covers UDP for every transport, because the tunnel looks routes up with UDP sockets.
func (u *Network) exemptEndpoint(proto uint8, to netip.AddrPort) {
	<-u.attached
	u.exempt(tun.Exemption{Proto: ip.UDP, Remote: to})
	u.exempt(tun.Exemption{Proto: proto, Remote: to})
}

func (u *Network) ListenUDP(network, address string) (tunnel.UDPConn, error) {
	c, err := u.HostNetwork.ListenUDP(network, address)
	if err == nil {
		u.exemptListener(ip.UDP, c.LocalAddr())
	}
	return c, err
}

func (u *Network) ListenTCP(address string) (tunnel.TCPListener, error) {
	l, err := u.HostNetwork.ListenTCP(address)
	if err == nil {
		u.exemptListener(ip.TCP, l.Addr())
	}
	return l, err
}

func (u *Network) DialUDP(network string, to netip.AddrPort) (tunnel.UDPConn, error) {
	u.exemptEndpoint(ip.UDP, to)
	return u.HostNetwork.ListenUDP(network, ":0")
}

func (u *Network) DialTCP(ctx context.Context, address string, mss int) (tunnel.TCPConn, error) {
	if to, err := netip.ParseAddrPort(address); err == nil {
		u.exemptEndpoint(ip.TCP, to)
	}
	return u.HostNetwork.DialTCP(ctx, address, mss)
}

// LookupNetIP asks the system's resolver. At the same time it asks each name server in a peer's
// subnets outside the tunnel, which may be down. The first answer wins.
func (u *Network) LookupNetIP(ctx context.Context, network, host string) (_ []netip.Addr, first error) {
	<-u.attached
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	resolvers := []*net.Resolver{net.DefaultResolver}
	for _, server := range nameServers(resolverFiles()) {
		if u.tun != nil && u.tun.Covers(server) {
			resolvers = append(resolvers, u.directResolver(ctx, netip.AddrPortFrom(server, dnsPort)))
		}
	}
	type answer struct {
		addrs []netip.Addr
		err   error
	}
	answers := make(chan answer, len(resolvers))
	for _, r := range resolvers {
		go func() {
			addrs, err := r.LookupNetIP(ctx, network, host)
			answers <- answer{addrs, err}
		}()
	}
	for range resolvers {
		a := <-answers
		if a.err == nil {
			return a.addrs, nil
		}
		first = cmp.Or(first, a.err)
	}
	return nil, first
}

// directResolver exempts only its own queries, and only until lookup ends. The queries of other
// programs stay in the tunnel.
func (u *Network) directResolver(lookup context.Context, server netip.AddrPort) *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, network, _ string) (net.Conn, error) {
		// The exemption needs the source port before the socket connects.
		local := netip.AddrPortFrom(netip.Addr{}, 1<<15+rand.N[uint16](1<<15))
		e := tun.Exemption{Proto: ip.UDP, Local: local, Remote: server}
		d := net.Dialer{LocalAddr: net.UDPAddrFromAddrPort(local)}
		if network == "tcp" {
			e.Proto = ip.TCP
			d.LocalAddr = net.TCPAddrFromAddrPort(local)
		}
		u.tun.Exempt(e)
		context.AfterFunc(lookup, func() { u.tun.Unexempt(e) })
		return d.DialContext(ctx, network, server.String())
	}}
}

const (
	dnsPort         = 53
	maxNameServers  = 6 // Further servers are ignored.
	maxResolverFile = 64 << 10
)

// resolverFiles returns the files that list the system's name servers, and those behind the local
// stub resolvers of systemd-resolved, NetworkManager and OpenWrt.
func resolverFiles() []string {
	files := []string{"/etc/resolv.conf", "/run/systemd/resolve/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf"}
	if _, err := os.Stat("/etc/openwrt_release"); err == nil { // Elsewhere any user could create this file.
		files = append(files, "/tmp/resolv.conf.d/resolv.conf.auto")
	}
	return files
}

// nameServers returns the servers in files of the format resolv.conf(5), without local stubs. It
// reads a further file only if those before it name no such server.
func nameServers(files []string) (servers []netip.Addr) {
	for _, path := range files {
		b, _ := boundedfile.Read(path, maxResolverFile) // Most hosts have only one of the files.
		for line := range strings.Lines(string(b)) {
			if words := strings.Fields(line); len(words) >= 2 && words[0] == "nameserver" {
				if a, err := netip.ParseAddr(words[1]); err == nil && !a.IsLoopback() && !slices.Contains(servers, a) {
					servers = append(servers, a)
				}
			}
		}
		if len(servers) > 0 {
			break
		}
	}
	return servers[:min(len(servers), maxNameServers)]
}
