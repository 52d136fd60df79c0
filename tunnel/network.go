package tunnel

import (
	"context"
	"net"
	"net/netip"
	"time"

	"github.com/quic-go/quic-go"
	"golang.org/x/net/ipv4"
)

// A Network is what carriers run over: the host's, or a simulated one. Addresses are
// host:port, and errors are those of package net.
type Network interface {
	// ListenUDP opens a socket; network is "udp", "udp4" or "udp6".
	ListenUDP(network, address string) (UDPConn, error)
	ListenTCP(address string) (TCPListener, error)
	// DialTCP makes a connection whose segments carry at most mss bytes, both ways.
	DialTCP(ctx context.Context, address string, mss int) (TCPConn, error)
	// PathMTU returns the largest IP packet that is known to reach an address, or 0.
	PathMTU(to net.Addr) int
	// Source returns the address that packets to another one leave with; zero without a route.
	Source(to net.Addr) netip.Addr
}

// A UDPConn is a socket as quic-go reads and writes it.
type UDPConn interface {
	quic.OOBCapablePacketConn
	SetWriteBuffer(bytes int) error
	ReadBatch(ms []ipv4.Message, flags int) (int, error) // of either IP version
}

// A TCPListener is as a [net.TCPListener].
type TCPListener interface {
	AcceptTCP() (TCPConn, error)
	Addr() net.Addr
	Close() error
}

// A TCPConn is as a [net.TCPConn] that sends at once and keeps little that is not
// sent yet.
type TCPConn interface {
	net.Conn
	CloseWrite() error
	SetLinger(seconds int) error
	SetKeepAliveConfig(net.KeepAliveConfig) error
	// Info reports false where the system does not tell.
	Info() (TCPInfo, bool)
}

// TCPInfo is what the system knows of a connection.
type TCPInfo struct {
	Sent, Received uint64        // segments
	RTT            time.Duration // smoothed
	Closed         bool          // altogether, not only in the other end's direction

	DataSent, DataReceived   uint64 // segments with payload
	BytesSent, BytesReceived uint64 // of payload: sent however often, received once
	Resent, BytesResent      uint64 // segments that were sent again, and their payload
	Disordered               uint64 // segments that came behind a gap
	Timestamps               bool   // segments have that option
}

// hostNetwork is the operating system's.
type hostNetwork struct{}

func (hostNetwork) ListenUDP(network, address string) (UDPConn, error) {
	conn, err := net.ListenPacket(network, address)
	if err != nil {
		return nil, err
	}
	return governed(newHostUDP(conn.(*net.UDPConn)))
}

func (hostNetwork) ListenTCP(address string) (TCPListener, error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, err
	}
	return hostListener{ln}, nil
}

func (hostNetwork) DialTCP(ctx context.Context, address string, mss int) (TCPConn, error) {
	return newHostTCP(dialHost(ctx, address, mss))
}

func (hostNetwork) PathMTU(to net.Addr) int { return pathMTU(to) }

func (hostNetwork) Source(to net.Addr) netip.Addr {
	conn, err := net.Dial("udp", to.String()) // sends nothing
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return hostOf(conn.LocalAddr())
}

type hostUDP struct {
	*net.UDPConn
	batch *ipv4.PacketConn
}

func newHostUDP(conn *net.UDPConn) hostUDP { return hostUDP{conn, ipv4.NewPacketConn(conn)} }

func (c hostUDP) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	return c.batch.ReadBatch(ms, flags)
}

type hostListener struct{ net.Listener }

func (l hostListener) AcceptTCP() (TCPConn, error) { return newHostTCP(l.Accept()) }

type hostTCP struct{ *net.TCPConn }

// newHostTCP takes what a Dial or an Accept returns.
func newHostTCP(conn net.Conn, err error) (TCPConn, error) {
	if err != nil {
		return nil, err
	}
	tcp := conn.(*net.TCPConn)
	limitUnsent(tcp, maxUnsent)
	return hostTCP{tcp}, nil
}
