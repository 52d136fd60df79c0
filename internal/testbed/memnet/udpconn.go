package memnet

import (
	"bytes"
	"cmp"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/net/ipv4"

	"sheaf/internal/base/system"
)

// maxPayload is the largest UDP payload over IPv4.
const maxPayload = 65507

// A UDPConn behaves like a [net.UDPConn]. It accepts every socket option, so that quic-go uses path MTU discovery
// and segmentation offload as it does on Linux.
type UDPConn struct {
	host   *Host
	local  netip.AddrPort
	remote netip.AddrPort // remote is valid if the socket is connected.
	unread chan Packet
	closed chan struct{}

	mu              sync.Mutex
	readDeadline    time.Time
	writeDeadline   time.Time
	deadlineChanged chan struct{} // Each new read deadline closes and replaces this channel.
	lastSender      *net.UDPAddr
}

func newUDPConn(h *Host, local, remote netip.AddrPort) *UDPConn {
	return &UDPConn{
		host:            h,
		local:           local,
		remote:          remote,
		unread:          make(chan Packet, h.cfg.ReceiveQueue),
		closed:          make(chan struct{}),
		deadlineChanged: make(chan struct{}),
	}
}

func (c *UDPConn) bind() error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	if !c.host.udp.bind(c.local, c) {
		return system.EADDRINUSE
	}
	return nil
}

// Close frees the address.
func (c *UDPConn) Close() error {
	c.host.network.mu.Lock()
	defer c.host.network.mu.Unlock()
	if err := c.check(time.Time{}); err != nil {
		return err
	}
	c.host.udp.unbind(c.local)
	close(c.closed)
	return nil
}

// check returns an error if the socket is closed, or if the deadline has passed.
func (c *UDPConn) check(deadline time.Time) error {
	select {
	case <-c.closed:
		return net.ErrClosed
	default:
	}
	if hasPassed(deadline) {
		return os.ErrDeadlineExceeded
	}
	return nil
}

// receive queues a datagram, or drops it if the queue is full.
func (c *UDPConn) receive(p Packet) {
	if c.remote.IsValid() && p.From != c.remote {
		return
	}
	select {
	case c.unread <- p:
	default:
	}
}

// ReadFrom returns the next datagram, and discards the part that does not fit.
func (c *UDPConn) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		c.mu.Lock()
		deadline := c.readDeadline
		deadlineChanged := c.deadlineChanged
		c.mu.Unlock()
		if err := c.check(deadline); err != nil {
			return 0, nil, opError("read", c.LocalAddr(), err)
		}
		var timeout <-chan time.Time
		if !deadline.IsZero() {
			timeout = time.After(time.Until(deadline))
		}
		select {
		case p := <-c.unread:
			return copy(b, p.Payload), c.sender(p), nil
		case <-c.closed:
		case <-deadlineChanged:
		case <-timeout:
		}
	}
}

// sender makes successive datagrams from one address share a pointer, as they may on the tunnel's real sockets.
func (c *UDPConn) sender(p Packet) *net.UDPAddr {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.lastSender.AddrPort() != p.From {
		c.lastSender = net.UDPAddrFromAddrPort(p.From)
	}
	return c.lastSender
}

func (c *UDPConn) Read(b []byte) (int, error) {
	n, _, err := c.ReadFrom(b)
	return n, err
}

// ReadMsgUDP returns no control messages.
func (c *UDPConn) ReadMsgUDP(b, _ []byte) (n, oobn, flags int, from *net.UDPAddr, err error) {
	n, addr, err := c.ReadFrom(b)
	from, _ = addr.(*net.UDPAddr)
	return n, 0, 0, from, err
}

// ReadBatch returns one datagram at a time.
func (c *UDPConn) ReadBatch(ms []ipv4.Message, _ int) (int, error) {
	n, from, err := c.ReadFrom(ms[0].Buffers[0])
	if err != nil {
		return 0, err
	}
	ms[0].N = n
	ms[0].NN = 0
	ms[0].Addr = from
	return 1, nil
}

// WriteMsgUDP ignores all control messages but the one that cuts b into several datagrams.
func (c *UDPConn) WriteMsgUDP(b, oob []byte, addr *net.UDPAddr) (n, oobn int, err error) {
	from, to := c.local, c.host.destination(addr.AddrPort())
	if from.Addr() == wildcard {
		from = netip.AddrPortFrom(c.host.source(to), from.Port())
	}
	c.mu.Lock()
	err = c.check(c.writeDeadline)
	c.mu.Unlock()
	switch {
	case err != nil:
		return 0, 0, opError("write", addr, err)
	case to.Port() == 0:
		return 0, 0, opError("write", addr, syscall.EINVAL)
	case len(b) > maxPayload:
		return 0, 0, opError("write", addr, syscall.EMSGSIZE)
	}
	rest := b
	for size := segmentSize(oob); size > 0 && len(rest) > size; rest = rest[size:] {
		c.host.cfg.Uplink(Packet{from, to, bytes.Clone(rest[:size])})
	}
	c.host.cfg.Uplink(Packet{from, to, bytes.Clone(rest)})
	return len(b), len(oob), nil
}

func (c *UDPConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	to, _ := addr.(*net.UDPAddr)
	n, _, err := c.WriteMsgUDP(b, nil, to)
	return n, err
}

func (c *UDPConn) Write(b []byte) (int, error) { return c.WriteTo(b, c.RemoteAddr()) }
func (c *UDPConn) LocalAddr() net.Addr         { return net.UDPAddrFromAddrPort(c.local) }

// RemoteAddr returns nil unless the socket is connected.
func (c *UDPConn) RemoteAddr() net.Addr {
	if !c.remote.IsValid() {
		return nil
	}
	return net.UDPAddrFromAddrPort(c.remote)
}

func (c *UDPConn) SetDeadline(t time.Time) error {
	return cmp.Or(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

func (c *UDPConn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readDeadline = t
	close(c.deadlineChanged)
	c.deadlineChanged = make(chan struct{})
	return nil
}

func (c *UDPConn) SetWriteDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writeDeadline = t
	return nil
}

func (*UDPConn) SetReadBuffer(int) error               { return nil }
func (*UDPConn) SetWriteBuffer(int) error              { return nil }
func (*UDPConn) SyscallConn() (syscall.RawConn, error) { return noDescriptor{}, nil }

// A noDescriptor reports success for every socket option, without running the caller's system call.
type noDescriptor struct{ syscall.RawConn }

func (noDescriptor) Control(func(uintptr)) error { return nil }
