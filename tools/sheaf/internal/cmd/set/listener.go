package set

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/config/setkeys"
	"sheaf/engine/host/hostconns"
	"sheaf/internal/base/brokeraddr"
	"sheaf/internal/base/system"
	"sheaf/tools/sheaf/internal/base/machine"
	"sheaf/tools/sheaf/internal/firewall"
	"sheaf/tunnel"
)

// This file finds the listener behind a server that is being adopted.

const (
	lookupTimeout = 10 * time.Second
	// dialTimeout outlasts two repetitions of a SYN.
	dialTimeout = 4 * time.Second
)

// A network is how this host reaches a broker.
type network struct {
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
	alias  func(ctx context.Context, host string) (canonical string, err error)
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
	// source returns this host's address for connections to a server, or zero if it has no route there.
	source     func(server net.Addr) netip.Addr
	natTargets func(server netip.AddrPort) map[netip.AddrPort]netip.AddrPort
	servesUDP  func(address netip.AddrPort) bool
	firewall   *firewall.Host
	trySources func(
		ctx context.Context, hub *engine.Client, site string, servers []netip.AddrPort, serverName string,
	) error
}

var hostNetwork = network{
	lookup:     net.DefaultResolver.LookupNetIP,
	alias:      net.DefaultResolver.LookupCNAME,
	dial:       (&net.Dialer{Timeout: dialTimeout}).DialContext,
	source:     tunnel.HostNetwork{}.Source,
	natTargets: hostconns.NATTargets,
	servesUDP:  servesUDP,
	firewall:   firewall.Local(),
	trySources: trySources,
}

// servesUDP reports whether a UDP socket of this host has an address. It reports false for another host's.
func servesUDP(address netip.AddrPort) bool {
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(address))
	if err == nil {
		c.Close()
	}
	return errors.Is(err, system.EADDRINUSE)
}

// errUnanswered marks a failure of the DNS that says nothing about the name.
var errUnanswered = errors.New("the DNS does not answer")

// resolve returns the addresses at which devices can reach a host.
func (n network) resolve(ctx context.Context, host string) ([]netip.Addr, error) {
	if a, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{a}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	found, err := n.lookup(ctx, "ip", host)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return nil, fmt.Errorf("%s has no address in this host's DNS; check the name, or adopt the address that the devices dial", host)
	} else if err != nil {
		return nil, fmt.Errorf("%w: %w", errUnanswered, err)
	}
	var remote []netip.Addr
	for _, a := range found {
		if brokeraddr.IsRemote(a) {
			remote = append(remote, a.Unmap())
		}
	}
	if len(remote) == 0 {
		return nil, fmt.Errorf(
			"%s resolves to %v on this host, which no device can dial; correct %s, or adopt the address that the devices dial",
			host, found, machine.HostsFile())
	}
	slices.SortFunc(remote, netip.Addr.Compare) // NAT is a matter of IPv4, whose addresses this puts first.
	return slices.Compact(remote), nil
}

// checkProvider refuses the name of a cloud broker, and any alias for one.
func (n network) checkProvider(ctx context.Context, host string) error {
	provider := brokeraddr.Provider(host)
	if _, err := netip.ParseAddr(host); err != nil && provider == "" {
		ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
		defer cancel()
		canonical, _ := n.alias(ctx, host) // A failure shows when the name is resolved.
		provider = brokeraddr.Provider(canonical)
	}
	if provider == "" {
		return nil
	}
	return fmt.Errorf("%s belongs to %s, whose addresses change, so it cannot be adopted; "+
		`cloud brokers have their own set-up with "sheaf init --broker" and "sheaf join --tls" (docs/cloud.md)`,
		host, provider)
}

// A connection leads to the listener of an adopted server.
type connection struct {
	net.Conn
	// address is the listener's, and from is where the listener sees the hub.
	address netip.AddrPort
	from    netip.Addr
	// isBehindNAT is set if address is not one of the server's.
	isBehindNAT bool
	// target is where this host's own NAT rules lead the connections to address, or zero.
	target netip.AddrPort
}

// A search looks for the listener that the devices reach at a server. It connects to no listener twice.
type search struct {
	network
	port uint16
	// public has the addresses at which the sites dial the hub.
	public []netip.Addr
	// failure is the first error.
	failure error
}

// connect opens a connection to a server with the given addresses. Its table may already say where the listener is.
func (n network) connect(
	ctx context.Context, hub *config.Config, table config.Adoption, addresses []netip.Addr,
) (*connection, error) {
	s := search{network: n, port: portOf(table.Server)}
	if to, err := netip.ParseAddrPort(table.To); err == nil {
		if c := s.tryBehind(ctx, to); c != nil {
			return c, nil
		}
	}
	if host := setkeys.PublicHost(hub); host != "" {
		s.public, _ = n.resolve(ctx, host) // Without it, no address counts as the hub's.
	}
	for _, a := range addresses {
		if c := s.tryAddress(ctx, netip.AddrPortFrom(a, s.port)); c != nil {
			return c, nil
		}
	}
	return nil, s.failure
}

// portOf returns the port of a server that has its standard spelling.
func portOf(server string) uint16 {
	_, service, _ := net.SplitHostPort(server)
	port, _ := strconv.ParseUint(service, 10, 16)
	return uint16(port)
}

// tryAddress tries the server's own address first, because a NAT in front of the hub may forward it to another host.
// The hub's private address counts only if the public one cannot be reached from inside, as behind a cloud's 1:1 NAT.
func (s *search) tryAddress(ctx context.Context, server netip.AddrPort) *connection {
	c := s.try(ctx, server)
	if to, ok := s.forwardedTo(server, c); ok {
		if c != nil {
			c.Close() // That was not the devices' listener.
		}
		return s.tryBehind(ctx, to)
	}
	own := s.source(net.TCPAddrFromAddrPort(server))
	if c == nil && slices.Contains(s.public, server.Addr()) && own.IsValid() && own != server.Addr() {
		return s.tryBehind(ctx, netip.AddrPortFrom(own, s.port))
	}
	return c
}

// forwardedTo returns where this host's own port forwarding leads the devices, unless it has also
// applied to c, which may be nil.
func (n network) forwardedTo(server netip.AddrPort, c *connection) (to netip.AddrPort, ok bool) {
	targets := n.natTargets(server)
	if c != nil {
		own, _ := netip.ParseAddrPort(c.LocalAddr().String())
		if targets[own].IsValid() {
			return to, false
		}
	}
	for _, target := range targets {
		if !ok || target.Compare(to) < 0 {
			to = target
			ok = true
		}
	}
	return to, ok
}

// tryBehind connects to a listener behind a NAT.
func (s *search) tryBehind(ctx context.Context, to netip.AddrPort) *connection {
	if !brokeraddr.IsRemote(to.Addr()) {
		s.failure = fmt.Errorf("a NAT rule leads the devices to %v, where the broker would take the hub for a local client", to)
		return nil
	}
	c := s.try(ctx, to)
	if c != nil {
		c.isBehindNAT = true
	}
	return c
}

func (s *search) try(ctx context.Context, address netip.AddrPort) *connection {
	c, err := s.dial(ctx, "tcp", address.String())
	if err != nil {
		s.failure = cmp.Or(s.failure, err)
		return nil
	}
	target, _ := s.forwardedTo(address, nil) // The kernel may forget the connection as soon as it is closed.
	return &connection{Conn: c, address: address, target: target, from: s.source(net.TCPAddrFromAddrPort(address))}
}
