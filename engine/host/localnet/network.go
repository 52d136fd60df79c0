package localnet

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"

	"sheaf/engine/config"
	"sheaf/internal/base/dial"
	"sheaf/tunnel"
)

// A Network opens sockets. The zero value is the host's network, without the socket options that
// [tunnel.HostNetwork] sets for the tunnel's transports.
type Network struct {
	injected tunnel.Network
	// sources is nil unless the connections are made for remote clients.
	sources *sourcePicker
}

// On returns the Network that uses only the given one, or the host's if that is nil.
func On(injected tunnel.Network) Network { return Network{injected: injected} }

// ForRemoteClients returns a Network that connects to the host's loopback from another address of the host, so that no
// server takes the connection for a local client's. If that is impossible, it logs a warning and connects as n does.
// A connection is closed if the host loses its source address.
func (n Network) ForRemoteClients(cfg *config.Config, log *slog.Logger) Network {
	n.sources = newSourcePicker(cfg, log)
	return n
}

// To returns the Network on which a Network for remote clients connects to a backend.
func (n Network) To(b Backend) Network {
	if b.IsLocal {
		n.sources = nil
	}
	return n
}

// SourceFor returns the address from which n connects to a server on loopback. It is invalid if the kernel chooses.
func (n Network) SourceFor(server netip.Addr) netip.Addr { return n.sources.sourceFor(server) }

// PreferredTo returns the tunnel address that a Network for remote clients takes instead of another source whenever it
// can. It returns that source if the tunnel has no address of its IP version.
func (n Network) PreferredTo(source netip.Addr) netip.Addr {
	for _, a := range n.sources.tunnel {
		if a.Is4() == source.Is4() && isSuitable(a) {
			return a
		}
	}
	return source
}

// IsHost reports whether the sockets are the kernel's.
func (n Network) IsHost() bool { return n.injected == nil }

// A TCPConn behaves like a [net.TCPConn].
type TCPConn interface {
	net.Conn
	CloseWrite() error
	SetLinger(seconds int) error
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// ListenTCP listens on HOST:PORT.
func (n Network) ListenTCP(address string) (net.Listener, error) {
	if n.IsHost() {
		return net.Listen("tcp", address)
	}
	l, err := n.injected.ListenTCP(address)
	if err != nil {
		return nil, err
	}
	return listener{l}, nil
}

type listener struct{ tunnel.TCPListener }

func (l listener) Accept() (net.Conn, error) { return l.AcceptTCP() }

// DialTCP connects to HOST:PORT.
func (n Network) DialTCP(ctx context.Context, address string) (TCPConn, error) {
	if !n.IsHost() {
		return n.injected.DialTCP(ctx, address, 0)
	}
	if n.sources != nil {
		return n.sources.dialTCP(ctx, address)
	}

	c, err := dial.TCP(ctx, address)
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), nil
}

// DialUDP returns a socket that exchanges datagrams with one server. The source's address and port may each be zero.
// Only the host's sockets report ICMP errors.
func (n Network) DialUDP(ctx context.Context, source, server netip.AddrPort) (net.Conn, error) {
	local := net.UDPAddrFromAddrPort(source)
	if n.IsHost() {
		dialer := net.Dialer{LocalAddr: local}
		return dialer.DialContext(ctx, "udp", server.String())
	}
	c, err := n.injected.ListenUDP("udp", local.String())
	if err != nil {
		return nil, err
	}
	return newConnectedUDP(c, server), nil
}

// RelayUDP is like DialUDP for the datagrams of a client. It leaves the host's last descriptors to the gateway.
func (n Network) RelayUDP(ctx context.Context, server netip.AddrPort) (net.Conn, error) {
	if !n.IsHost() {
		return n.DialUDP(ctx, netip.AddrPort{}, server)
	}

	server = netip.AddrPortFrom(dial.Destination(server.Addr()), server.Port())
	source := n.SourceFor(server.Addr())
	if !source.IsValid() {
		n.sources.warnOfLocalClient(server.Addr())
		dialer := net.Dialer{Control: dial.SpareDescriptors}
		return dialer.DialContext(ctx, "udp", server.String())
	}

	listener := net.ListenConfig{Control: dial.SpareDescriptors}
	c, err := listener.ListenPacket(ctx, "udp", netip.AddrPortFrom(source, 0).String())
	if err != nil {
		return nil, err
	}
	// A server that listens on all addresses answers from the one that the answer goes to.
	connected := newConnectedUDP(c, server, netip.AddrPortFrom(source, server.Port()))
	return hostUDP{connected, c.(*net.UDPConn), n.sources.watch.add(source, c)}, nil
}

// A connectedUDP ignores the datagrams of everyone but its server.
type connectedUDP struct {
	net.PacketConn
	server *net.UDPAddr
	// senders are the addresses from which the server may answer.
	senders []netip.AddrPort
}

// newConnectedUDP returns a socket that sends to the first of the server's addresses.
func newConnectedUDP(c net.PacketConn, server ...netip.AddrPort) connectedUDP {
	for i, a := range server {
		server[i] = unmapped(a)
	}
	return connectedUDP{c, net.UDPAddrFromAddrPort(server[0]), server}
}

func (c connectedUDP) RemoteAddr() net.Addr { return c.server }

// IsServer reports whether a datagram's source is the server.
func (c connectedUDP) IsServer(from netip.AddrPort) bool {
	return slices.Contains(c.senders, unmapped(from))
}

func (c connectedUDP) Write(b []byte) (int, error) { return c.WriteTo(b, c.server) }

func (c connectedUDP) Read(b []byte) (int, error) {
	for {
		n, from, err := c.ReadFrom(b)
		if err != nil {
			return n, err
		}
		if sender, _ := netip.ParseAddrPort(from.String()); c.IsServer(sender) {
			return n, nil
		}
	}
}

func unmapped(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }

// A hostUDP is a connectedUDP whose reader can wait for a datagram without a buffer. A sourceWatch may close it.
type hostUDP struct {
	connectedUDP
	syscall.Conn
	unwatch func()
}

func (c hostUDP) Close() error {
	c.unwatch()
	return c.connectedUDP.Close()
}

// FileConn is like [net.FileConn] for a socket of the gateway's previous process. Like DialTCP, it watches the source
// address of a connection to loopback.
func (n Network) FileConn(f *os.File) (net.Conn, error) {
	c, err := fileConn(f)
	tcp, isTCP := c.(*net.TCPConn)
	if !isTCP || n.sources == nil {
		return c, err
	}

	source, hasSource := tcp.LocalAddr().(*net.TCPAddr)
	server, hasServer := tcp.RemoteAddr().(*net.TCPAddr) // A connection that has ended has none.
	if !hasSource || !hasServer || !server.IP.IsLoopback() || source.IP.IsLoopback() {
		return c, nil
	}
	return watchedTCP{tcp, n.sources.watch.add(source.AddrPort().Addr().Unmap(), tcp)}, nil
}
