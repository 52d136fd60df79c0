package tunnel

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"
	"golang.org/x/net/ipv4"
)

// natDelay is how long a natNetwork takes to deliver a packet.
const natDelay = 50 * time.Millisecond

// A natNetwork is a UDP network in memory, whose sockets a test can give other public addresses.
type natNetwork struct {
	HostNetwork // The tests use none of its TCP methods.
	hub         netip.AddrPort
	sites       netip.Addr // sites is the public address of the NAT.

	mu       sync.Mutex
	opened   uint16
	bindings map[netip.AddrPort]*natConn
	log      []natPacket
	drop     func(natPacket) bool // drop is nil if no packet is lost.
}

type natPacket struct {
	from, to netip.AddrPort
	payload  []byte
}

func (p natPacket) isQUIC() bool { return p.payload[0]&0xc0 != 0 }

func (n *natNetwork) PathMTU(net.Addr) int       { return 0 }
func (n *natNetwork) Source(net.Addr) netip.Addr { return n.sites }

func (n *natNetwork) ListenUDP(_, address string) (UDPConn, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	public := n.hub
	if address == ":0" {
		n.opened++
		public = netip.AddrPortFrom(n.sites, 30000+n.opened)
	}
	c := &natConn{network: n, public: public, senders: map[netip.AddrPort]*net.UDPAddr{}}
	c.SimConn = simnet.NewSimConn(net.UDPAddrFromAddrPort(public), noRouter{})
	n.bindings[public] = c
	return c, nil
}

// bind gives a socket a public address, in place of its previous one.
func (n *natNetwork) bind(c *natConn, public netip.AddrPort) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.bindings[c.public] == c {
		delete(n.bindings, c.public)
	}
	c.public, n.bindings[public] = public, c
}

func (n *natNetwork) setDrop(drop func(natPacket) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.drop = drop
}

// deliver passes a packet to the socket that has its destination now.
func (n *natNetwork) deliver(p natPacket) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := n.bindings[p.to]; c != nil {
		c.RecvPacket(simnet.Packet{From: net.UDPAddrFromAddrPort(p.from), Data: p.payload})
	}
}

// record returns the packets that the sockets send while f runs.
func (n *natNetwork) record(f func()) []natPacket {
	n.mu.Lock()
	n.log = nil
	n.mu.Unlock()
	f()
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.log)
}

type noRouter struct{ simnet.Router }

func (noRouter) AddNode(net.Addr, simnet.PacketReceiver) {}

// A natConn is a socket of a natNetwork.
type natConn struct {
	*simnet.SimConn
	network *natNetwork
	public  netip.AddrPort // The network's mutex guards public.
	// senders makes packets from one address share a pointer, as they may on the host's sockets.
	senders map[netip.AddrPort]*net.UDPAddr
}

type noOptions struct{ syscall.RawConn }

func (noOptions) Control(func(uintptr)) error { return nil }

func (*natConn) SyscallConn() (syscall.RawConn, error) { return noOptions{}, nil }

func (*natConn) ReadMsgUDP(_, _ []byte) (n, oobn, flags int, from *net.UDPAddr, err error) {
	return 0, 0, 0, nil, errors.ErrUnsupported
}

func (c *natConn) ReadBatch(ms []ipv4.Message, _ int) (int, error) {
	n, addr, err := c.ReadFrom(ms[0].Buffers[0])
	if err != nil {
		return 0, err
	}
	from := addr.(*net.UDPAddr)
	if c.senders[from.AddrPort()] == nil {
		c.senders[from.AddrPort()] = from
	}
	ms[0].N, ms[0].Addr = n, c.senders[from.AddrPort()]
	return 1, nil
}

func (c *natConn) WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (int, int, error) {
	if to.Port == 0 {
		return 0, 0, syscall.EINVAL
	}
	n := c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	p := natPacket{c.public, netip.AddrPortFrom(to.AddrPort().Addr().Unmap(), uint16(to.Port)), bytes.Clone(b)}
	n.log = append(n.log, p)
	if n.drop == nil || !n.drop(p) {
		time.AfterFunc(natDelay, func() { n.deliver(p) })
	}
	return len(b), len(oob), nil
}
