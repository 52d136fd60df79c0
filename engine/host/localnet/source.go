package localnet

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/base/dial"
	"sheaf/internal/base/system"
)

const (
	// probeTimeout is how long a connection over loopback may take before it counts as dropped.
	probeTimeout = 2 * time.Second
	// blockedTime is how long the result of a failed probe is used. Each probe delays the clients that wait for it.
	blockedTime = time.Hour
)

var errNoOtherAddress = errors.New("the host has no other address of that IP version")

// A sourcePicker chooses the address from which the gateway connects to loopback for a remote client. Servers such as
// Redis and RabbitMQ give a client on loopback more rights, so that address is another one of the host.
type sourcePicker struct {
	log *slog.Logger
	// tunnel has the addresses of the TUN interface. They are preferred, because they last as long as the gateway.
	tunnel []netip.Addr
	watch  *sourceWatch
	// probe connects from one of the host's addresses to loopback.
	probe func(source, loopback netip.Addr) error

	// mu serialises the choices, and guards the fields below.
	mu         sync.Mutex
	ipv4, ipv6 sourceChoice
}

// A sourceChoice is the state of one IP version.
type sourceChoice struct {
	// source is invalid while there is none.
	source netip.Addr
	// whyNone says why source is invalid.
	whyNone error
	// blockedUntil is the earliest time for another probe.
	blockedUntil time.Time
	hasWarned    bool
}

func newSourcePicker(cfg *config.Config, log *slog.Logger) *sourcePicker {
	p := &sourcePicker{log: log, probe: probeLoopback}
	p.watch = &sourceWatch{log: log, isUsable: isUsable, sockets: make(map[netip.Addr]map[io.Closer]struct{})}
	if cfg.TUN != nil {
		for _, own := range cfg.TUN.Address {
			p.tunnel = append(p.tunnel, own.Addr())
		}
	}
	return p
}

// dialTCP connects to HOST:PORT. A name such as localhost can have one address for which there is a source, and one for
// which there is none. The second is tried only if the first has failed.
func (p *sourcePicker) dialTCP(ctx context.Context, address string) (TCPConn, error) {
	servers, port, err := dial.Lookup(ctx, address)
	if err != nil {
		return nil, err
	}

	var asRemote, asLocal []netip.Addr
	sources := make(map[netip.Addr]netip.Addr)
	for _, server := range servers {
		sources[server] = p.sourceFor(server)
		if server.IsLoopback() && !sources[server].IsValid() {
			asLocal = append(asLocal, server)
		} else {
			asRemote = append(asRemote, server)
		}
	}

	var firstErr error
	for _, group := range [][]netip.Addr{asRemote, asLocal} {
		if len(group) == 0 {
			continue
		}
		c, err := dial.TCPFrom(ctx, group, port, sources)
		if err == nil {
			return p.adopt(c.(*net.TCPConn), sources), nil
		}
		firstErr = cmp.Or(firstErr, err)
	}
	return nil, firstErr
}

// adopt watches the source of a new connection, if that is one of sources.
func (p *sourcePicker) adopt(c *net.TCPConn, sources map[netip.Addr]netip.Addr) TCPConn {
	server := c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	if source := sources[server]; source.IsValid() {
		return watchedTCP{c, p.watch.add(source, c)}
	}
	p.warnOfLocalClient(server)
	return c
}

// sourceFor returns the source address for a server. It is invalid if the kernel should choose.
func (p *sourcePicker) sourceFor(server netip.Addr) netip.Addr {
	if p == nil || !server.IsLoopback() {
		return netip.Addr{}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	choice := p.choiceFor(server)
	hasSource := choice.source.IsValid() && isUsable(choice.source)
	if !hasSource && !time.Now().Before(choice.blockedUntil) {
		p.choose(choice, server)
	}
	return choice.source
}

func (p *sourcePicker) choiceFor(server netip.Addr) *sourceChoice {
	if server.Is4() {
		return &p.ipv4
	}
	return &p.ipv6
}

// choose takes the first candidate that the host lets reach loopback.
func (p *sourcePicker) choose(choice *sourceChoice, loopback netip.Addr) {
	choice.source = netip.Addr{}
	choice.whyNone = errNoOtherAddress
	for _, a := range p.candidates(loopback) {
		// A firewall may drop such packets, as Kubernetes' does. A probe that also fails from loopback shows nothing.
		err := p.probe(a, loopback)
		if err == nil || p.probe(loopback, loopback) != nil {
			*choice = sourceChoice{source: a}
			return
		}
		choice.whyNone = err
		choice.blockedUntil = time.Now().Add(blockedTime)
	}
}

// candidates returns the first usable address of the tunnel, and the host's first other one. Probing more of them would
// delay the clients too long.
func (p *sourcePicker) candidates(loopback netip.Addr) (found []netip.Addr) {
	isCandidate := func(a netip.Addr) bool { return a.Is4() == loopback.Is4() && isSuitable(a) && isUsable(a) }

	others := slices.DeleteFunc(hostAddresses(), func(a netip.Addr) bool { return slices.Contains(p.tunnel, a) })
	for _, group := range [][]netip.Addr{p.tunnel, others} {
		if i := slices.IndexFunc(group, isCandidate); i >= 0 {
			found = append(found, group[i])
		}
	}
	return found
}

// warnOfLocalClient is called when the kernel chooses the source for a server. It warns once if that is on loopback.
func (p *sourcePicker) warnOfLocalClient(server netip.Addr) {
	if p == nil || !server.IsLoopback() {
		return
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if choice := p.choiceFor(server); !choice.hasWarned {
		choice.hasWarned = true
		p.log.Warn("cannot connect to loopback from another address, so the servers there take the sites for local clients",
			"server", server, "why", choice.whyNone)
	}
}

// isSuitable reports false for an IPv6 link-local address, which ties a socket to its interface, and for loopback.
func isSuitable(a netip.Addr) bool { return a.IsGlobalUnicast() || (a.Is4() && a.IsLinkLocalUnicast()) }

// isUsable reports whether the host can send from an address.
func isUsable(a netip.Addr) bool { return canBind(a) && isOwn(a) }

// isOwn reports whether the host has an address. Binding to it does not show that if the sysctl ip_nonlocal_bind is set.
func isOwn(a netip.Addr) bool {
	// The kernel usually reaches its own address from that address. Asking it sends no packet, and is cheaper than
	// listing the addresses of a host with many interfaces.
	const discardPort = 9
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, discardPort)))
	if err == nil {
		defer c.Close()
		if c.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap() == a {
			return true
		}
	}

	listed := hostAddresses()
	return len(listed) == 0 || slices.Contains(listed, a) // Without a list, nothing speaks against the address.
}

// canBind reports false for an address that the host has lost, or whose duplicate address detection has not finished.
func canBind(a netip.Addr) bool {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(a, 0)))
	if err == nil {
		c.Close()
	}
	return !errors.Is(err, system.EADDRNOTAVAIL) // After any other error, the connection must fail too.
}

// hostAddresses returns none if it cannot list them.
func hostAddresses() (all []netip.Addr) {
	listed, _ := net.InterfaceAddrs()
	for _, a := range listed {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			all = append(all, p.Addr())
		}
	}
	return all
}

// probeLoopback connects to a listener of its own, so that no server sees a connection without a client.
func probeLoopback(source, loopback netip.Addr) error {
	l, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(loopback, 0)))
	if err != nil {
		return err
	}
	defer l.Close()

	dialer := net.Dialer{LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(source, 0)), Timeout: probeTimeout}
	c, err := dialer.Dial("tcp", l.Addr().String())
	if err != nil {
		return err
	}
	return c.Close()
}
