package split

import (
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"sheaf/internal/split/keepalive"
	"sheaf/netstack"
)

// A hostConn is the host's side of a split connection, in the stack or in a socket.
type hostConn interface {
	Reset()
	// Unacknowledged returns how many of the bytes that were written the host has not acknowledged.
	Unacknowledged() int
	// OnWriteError sets a function that a failed write calls before it returns.
	OnWriteError(func())
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// The gateway answers a host's TCP keepalives, so it must probe the other host in their place. Those
// probes stay on the local network.
const (
	// deadHostTime is how long a host may be silent to TCP.
	deadHostTime             = probeIdle + probeCount*probeInterval
	probeIdle, probeInterval = 30 * time.Second, 5 * time.Second
	probeCount               = 5
	// maxProbeCount is the most probes that Linux allows.
	maxProbeCount = 127
)

// attach names the host's connection, which is then reset together with c.
func (c *conn) attach(host hostConn) {
	host.OnWriteError(c.awaitHostEOF)
	c.lock()
	defer c.unlock()
	c.host = host
	c.configureProbes()
}

// configureProbes sets the TCP keepalive of the host's connection. An MQTT client may sleep for as
// long as its own keepalive allows, so its silence is tolerated for longer. A reset still ends it at once.
func (c *conn) configureProbes() {
	if c.host == nil {
		return
	}
	config := net.KeepAliveConfig{Enable: true, Idle: probeIdle, Interval: probeInterval, Count: probeCount}
	hiddenKeepalive := !c.mqtt.IsMQTT() && c.peer.proxy.policy().IsMQTTPort(c.stream.Key().Remote.Port())
	if c.side == keepalive.Client && (c.mqtt.Interval() > 0 || hiddenKeepalive) {
		config.Interval, config.Count = max(probeIdle, 2*c.mqtt.Interval()/maxProbeCount), maxProbeCount
	}
	_ = c.host.SetKeepAliveConfig(config) // It fails only if the connection has ended.
}

// hostBacklog returns how many bytes the host has yet to acknowledge.
func (c *conn) hostBacklog() int {
	if c.host == nil {
		return 0
	}
	return c.host.Unacknowledged()
}

// hostCloses records that a host at this end has sent a FIN or a reset to one behind the peer.
func (p *Peer) hostCloses(local, remote netip.AddrPort, reset bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.conns[p.session.Lookup(p.keyOf(local, remote))]
	if c == nil {
		return
	}
	if reset {
		c.hostRST = true
	} else {
		c.hostFIN = true
	}
	if c.side == keepalive.Client {
		c.noteClosed()
	}
}

// A socket is a hostConn in the kernel.
type socket struct {
	*net.TCPConn
	end          *netstack.Socket // end is the socket as the relay uses it.
	onWriteError atomic.Pointer[func()]
}

func newSocket(c *net.TCPConn) *socket {
	s := &socket{TCPConn: c}
	s.end = netstack.NewSocket(s)
	return s
}

func (s *socket) Reset() { s.end.Reset() }

func (s *socket) OnWriteError(f func()) { s.onWriteError.Store(&f) }

func (s *socket) Write(b []byte) (int, error) {
	n, err := s.TCPConn.Write(b)
	return n, s.checkWrite(err)
}

func (s *socket) CloseWrite() error { return s.checkWrite(s.TCPConn.CloseWrite()) }

func (s *socket) checkWrite(err error) error {
	if f := s.onWriteError.Load(); err != nil && f != nil {
		(*f)()
	}
	return err
}
