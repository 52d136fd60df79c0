package localnet

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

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
	// blockedUntil is the earliest time for another probe.
	blockedUntil time.Time
	hasWarned    bool
}

// sourceFor returns the source address for a server. It is invalid if the kernel should choose.
func (p *sourcePicker) sourceFor(server netip.Addr) netip.Addr {
	server = server.Unmap()
	if p == nil || !server.IsLoopback() {
		return netip.Addr{}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	choice := &p.ipv6
	if server.Is4() {
		choice = &p.ipv4
	}

	isUsable := choice.source.IsValid() && canBind(choice.source) && isOwn(choice.source)
	if !isUsable && !time.Now().Before(choice.blockedUntil) {
		p.choose(choice, server)
	}
	return choice.source
}

// choose takes the host's first usable address, unless the host does not let it reach loopback.
func (p *sourcePicker) choose(choice *sourceChoice, loopback netip.Addr) {
	err := errNoOtherAddress
	for _, a := range hostAddresses() {
		// An IPv6 link-local address ties a socket to its interface.
		isCandidate := a.Is4() == loopback.Is4() && (a.IsGlobalUnicast() || (a.Is4() && a.IsLinkLocalUnicast()))
		if !isCandidate || !canBind(a) {
			continue
		}

		// A firewall may drop such packets, as Kubernetes' does. A probe that also fails from loopback shows nothing.
		if err = p.probe(a, loopback); err == nil || p.probe(loopback, loopback) != nil {
			*choice = sourceChoice{source: a}
			return
		}
		choice.blockedUntil = time.Now().Add(blockedTime)
		break
	}

	choice.source = netip.Addr{}
	if !choice.hasWarned {
		choice.hasWarned = true
		p.log.Warn("cannot connect to loopback from another address, so the servers there take the sites for local clients",
			"server", loopback, "why", err)
	}
}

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
