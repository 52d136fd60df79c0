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
	// Health reports whether bytes are being retransmitted after a timeout, and whether the connection has ended.
	Health() (retransmits, ended bool)
	// OnWriteError sets a function that a failed write calls before it returns.
	OnWriteError(func())
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// The gateway answers a host's TCP keepalives, so it must probe the other host in their place. Those
// probes stay on the local network.
const (
	probeIdle, probeInterval = 30 * time.Second, 5 * time.Second
	probeCount               = 5
	// maxProbeCount is the most probes that Linux allows.
	maxProbeCount = 127

	// The keepalive pauses while bytes are unacknowledged, and the relay stops reading at the host's end
	// of file. In both states the host is checked at checkInterval instead. It counts as dead after
	// deadHostTime of retransmissions.
	checkInterval, deadHostTime = 15 * time.Second, 45 * time.Second
)

// A hostCheck is the state of those checks.
type hostCheck struct {
	at    time.Duration // at is when the next one is due, or 0.
	stall stall
}

// attach names the host's connection, which is then reset together with c.
func (c *conn) attach(host hostConn) {
	host.OnWriteError(c.awaitHostEOF)
	c.lock()
	defer c.unlock()
	c.host = host
	c.configureProbes()
}

// maySleep reports whether the host is an MQTT client that may be silent for as long as its own
// keepalive allows.
func (c *conn) maySleep() bool {
	hiddenKeepalive := !c.mqtt.IsMQTT() && c.peer.proxy.policy().IsMQTTPort(c.stream.Key().Remote.Port())
	return c.side == keepalive.Client && (c.mqtt.Interval() > 0 || hiddenKeepalive)
}

// configureProbes sets the TCP keepalive of the host's connection. A host that may sleep is probed too,
// so that its reset shows when it has restarted.
func (c *conn) configureProbes() {
	if c.host == nil {
		return
	}
	config := net.KeepAliveConfig{Enable: true, Idle: probeIdle, Interval: probeInterval, Count: probeCount}
	if c.maySleep() {
		config.Interval, config.Count = max(probeIdle, 2*c.mqtt.Interval()/maxProbeCount), maxProbeCount
	}
	_ = c.host.SetKeepAliveConfig(config) // It fails only if the connection has ended.
}

// checkHostBy makes the timer check the host no later than the given time.
func (c *conn) checkHostBy(at time.Duration) {
	if c.check.at == 0 || at < c.check.at {
		c.check.at = at
	}
}

// isHostGone runs the check if it is due, and reports whether the host has died or reset unnoticed.
func (c *conn) isHostGone(now time.Duration) bool {
	if c.check.at == 0 || now < c.check.at {
		return false
	}
	c.check.at = 0
	if c.host == nil {
		return false
	}
	retransmits, ended := c.host.Health()
	if c.hostEOF || c.hostBacklog() > 0 {
		c.check.at = now + checkInterval
	}
	if ended {
		return c.hostEOF && !c.sentEOF // Otherwise the relay notices.
	}
	if !retransmits || c.maySleep() || c.blocked {
		c.check.stall = stall{}
		return false
	}
	return c.check.stall.lasted(now, c.progress()) >= deadHostTime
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
		c.checkHostBy(p.now() + pollInterval) // The stack decides whether the reset is valid.
		c.schedule(p.now())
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
