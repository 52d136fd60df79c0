package memnet

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"syscall"

	"sheaf/internal/base/netapi"
	"sheaf/internal/base/system"
)

const (
	// A host assigns its ephemeral ports in turn.
	firstEphemeral = 32768
	numEphemeral   = 32768

	defaultReceiveQueue = 1024
)

// HostConfig configures a [Host].
type HostConfig struct {
	Addr netip.Addr
	// Uplink takes the datagrams that the host sends, on the sender's goroutine. It passes those that arrive to
	// [Network.Deliver]. If it is nil, they arrive in order after [Delay].
	Uplink func(Packet)
	// ReceiveQueue is how many unread datagrams a socket holds before it drops new ones. The default is 1,024.
	ReceiveQueue int
}

// A Host opens sockets. It is a tunnel's network, and has the usual functions of package net for everything else.
type Host struct {
	network *Network
	cfg     HostConfig

	// The network's mutex guards the following fields.
	udp      portTable[UDPConn]
	tcp      portTable[Listener]
	unix     map[string]*Listener
	assigned int // assigned counts the ephemeral ports so far.
}

var _ netapi.Network = (*Host)(nil)

func newHost(n *Network, cfg HostConfig) *Host {
	if cfg.Uplink == nil {
		cfg.Uplink = n.send
	}
	cfg.ReceiveQueue = cmp.Or(cfg.ReceiveQueue, defaultReceiveQueue)
	return &Host{
		network: n,
		cfg:     cfg,
		udp:     portTable[UDPConn]{},
		tcp:     portTable[Listener]{},
		unix:    map[string]*Listener{},
	}
}

// Free returns an address that is unused for both TCP and UDP. The host assigns its port again only after all others.
func (h *Host) Free() string { return h.ephemeral(h.cfg.Addr).String() }

func (h *Host) ephemeral(addr netip.Addr) netip.AddrPort {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	for range numEphemeral {
		port := uint16(firstEphemeral + h.assigned%numEphemeral)
		h.assigned++
		if h.udp[port] == nil && h.tcp[port] == nil {
			return netip.AddrPortFrom(addr, port)
		}
	}
	panic("memnet: the test has bound all ephemeral ports")
}

// PathMTU returns 0, which means unknown.
func (*Host) PathMTU(net.Addr) int { return 0 }

// Source returns the host's address for packets to a destination.
func (h *Host) Source(to net.Addr) netip.Addr {
	remote, _ := netip.ParseAddrPort(to.String())
	return h.source(remote)
}

func (h *Host) source(to netip.AddrPort) netip.Addr {
	if h.cfg.Addr == loopback && to.Addr() == netip.IPv6Loopback() {
		return to.Addr()
	}
	return h.cfg.Addr
}

// destination returns where a packet to an address goes. As on Linux, the unspecified address means this host.
func (h *Host) destination(to netip.AddrPort) netip.AddrPort {
	addr := to.Addr().Unmap()
	if addr.IsUnspecified() {
		addr = h.cfg.Addr
	}
	return netip.AddrPortFrom(addr, to.Port())
}

// LookupNetIP is like that of [net.Resolver]. It knows localhost and the names from [Network.SetName].
func (h *Host) LookupNetIP(_ context.Context, network, name string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(name); err == nil {
		return []netip.Addr{addr}, nil
	}
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	addrs := slices.DeleteFunc(slices.Clone(h.network.names[name]), func(a netip.Addr) bool {
		return (network == "ip4" && !a.Is4()) || (network == "ip6" && !a.Is6())
	})
	if len(addrs) == 0 {
		return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
	}
	return addrs, nil
}

// resolve returns the first address of host:port.
func (h *Host) resolve(address string) (netip.AddrPort, error) {
	name, digits, err := net.SplitHostPort(address)
	if err != nil {
		return netip.AddrPort{}, err
	}
	port, err := strconv.ParseUint(digits, 10, 16)
	if err != nil {
		return netip.AddrPort{}, &net.AddrError{Err: "invalid port", Addr: digits}
	}
	addrs, err := h.LookupNetIP(context.Background(), "ip", cmp.Or(name, wildcard.String()))
	if err != nil {
		return netip.AddrPort{}, err
	}
	return netip.AddrPortFrom(addrs[0].Unmap(), uint16(port)), nil
}

// resolveLocal returns the address to which a socket is bound.
func (h *Host) resolveLocal(address string) (netip.AddrPort, error) {
	at, err := h.resolve(address)
	isOwn := at.Addr() == h.cfg.Addr || (at.Addr().IsLoopback() && h.cfg.Addr == loopback)
	switch {
	case err != nil:
		return at, err
	case at.Addr().IsUnspecified():
		at = netip.AddrPortFrom(wildcard, at.Port())
	case !isOwn:
		return at, system.EADDRNOTAVAIL
	}
	if at.Port() == 0 {
		at = h.ephemeral(at.Addr())
	}
	return at, nil
}

// ListenUDP returns a [*UDPConn].
func (h *Host) ListenUDP(network, address string) (netapi.UDPConn, error) {
	at, err := h.resolveLocal(address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: err}
	}
	c := newUDPConn(h, at, netip.AddrPort{})
	if err := c.bind(); err != nil {
		return nil, opError("listen", c.LocalAddr(), err)
	}
	return c, nil
}

// ListenPacket is like [net.ListenPacket] for UDP.
func (h *Host) ListenPacket(network, address string) (net.PacketConn, error) {
	return h.ListenUDP(network, address)
}

// ListenTCP returns a [*Listener].
func (h *Host) ListenTCP(address string) (netapi.TCPListener, error) {
	l, err := h.listenTCP(address)
	if err != nil {
		return nil, err
	}
	return l.(*Listener), nil
}

// Listen is like [net.Listen], and returns a [*Listener].
func (h *Host) Listen(network, address string) (net.Listener, error) {
	switch network {
	case "tcp", "tcp4", "tcp6":
		return h.listenTCP(address)
	case "unix":
		return h.listenUnix(address)
	}
	return nil, &net.OpError{Op: "listen", Net: network, Err: net.UnknownNetworkError(network)}
}

func (h *Host) listenTCP(address string) (net.Listener, error) {
	at, err := h.resolveLocal(address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	l := newListener(net.TCPAddrFromAddrPort(at), &h.network.mu, func() { h.tcp.unbind(at) })
	if !h.tcp.bind(at, l) {
		return nil, opError("listen", l.addr, system.EADDRINUSE)
	}
	return l, nil
}

func (h *Host) listenUnix(name string) (net.Listener, error) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	l := newListener(unixAddr(name), &h.network.mu, func() { delete(h.unix, name) })
	if h.unix[name] != nil {
		return nil, opError("listen", l.addr, system.EADDRINUSE)
	}
	h.unix[name] = l
	return l, nil
}

// DialTCP returns a [*Conn].
func (h *Host) DialTCP(ctx context.Context, address string, _ int) (netapi.TCPConn, error) {
	c, err := h.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return c.(*Conn), nil
}

// Dial is like [net.Dial].
func (h *Host) Dial(network, address string) (net.Conn, error) {
	return h.DialContext(context.Background(), network, address)
}

// DialContext is like that of [net.Dialer], and returns a [*Conn] or a [*UDPConn]. A host refuses a TCP connection
// to a port without a listener. An address without a host never answers.
func (h *Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	if network == "unix" {
		return h.dialUnix(ctx, address)
	}
	to, err := h.resolve(address)
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	to = h.destination(to)
	from := h.ephemeral(h.source(to))
	switch network {
	case "tcp", "tcp4", "tcp6":
		return h.dialTCP(ctx, from, to)
	case "udp", "udp4", "udp6":
		c := newUDPConn(h, from, to)
		if err := c.bind(); err != nil {
			return nil, opError("dial", c.RemoteAddr(), err)
		}
		return c, nil
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: net.UnknownNetworkError(network)}
}

func (h *Host) dialTCP(ctx context.Context, from, to netip.AddrPort) (net.Conn, error) {
	remote := net.TCPAddrFromAddrPort(to)
	var l *Listener
	h.network.mu.Lock()
	server := h.network.hostAt(to.Addr())
	if server != nil {
		l = server.tcp.lookup(to)
	}
	h.network.mu.Unlock()
	switch {
	case server == nil:
		<-ctx.Done()
		return nil, opError("dial", remote, ctx.Err())
	case l == nil:
		return nil, opError("dial", remote, system.ECONNREFUSED)
	}
	return l.connect(ctx, net.TCPAddrFromAddrPort(from), remote)
}

func (h *Host) dialUnix(ctx context.Context, name string) (net.Conn, error) {
	h.network.mu.Lock()
	l := h.unix[name]
	h.network.mu.Unlock()
	if l == nil {
		return nil, opError("dial", unixAddr(name), syscall.ENOENT)
	}
	return l.connect(ctx, unixAddr("@"), l.addr)
}

func unixAddr(name string) net.Addr { return &net.UnixAddr{Net: "unix", Name: name} }

func opError(op string, addr net.Addr, err error) error {
	return &net.OpError{Op: op, Net: addr.Network(), Addr: addr, Err: err}
}
