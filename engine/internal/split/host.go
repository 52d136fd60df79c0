package split

import (
	"net"
	"net/netip"
	"time"

	"sheaf/internal/core/split/conncore"
	"sheaf/netstack"
)

// A hostConn is the host's side of a split connection, in the stack or in a socket.
type hostConn interface {
	Reset()
	hostState
}

// A hostState shows and sets the state of a TCP connection.
type hostState interface {
	// Unacknowledged returns how many of the bytes that were written the host has not acknowledged.
	Unacknowledged() int
	// Health reports whether bytes are being retransmitted after a timeout, and whether the connection has ended.
	Health() (retransmits, ended bool)
	// SegmentsReceived returns a number that changes with every segment from the host.
	SegmentsReceived() uint64
	// Silence returns the age of the last segment from the host, or 0 if that is unknown.
	Silence() time.Duration
	// SendKeepalive sends a TCP keepalive although bytes are unacknowledged, if that is possible.
	SendKeepalive()
	// Watch calls a function once in another goroutine, at the latest when the last outstanding byte is acknowledged.
	// If the gateway sees the host's packets, Watch also calls it when the connection ends.
	Watch(func())
	SetKeepAliveConfig(net.KeepAliveConfig) error
}

// The gateway answers a host's TCP keepalives, so it must send its own to the other host in their place. Those
// stay on the local network.
const (
	keepaliveIdle, keepaliveInterval = 30 * time.Second, 5 * time.Second
	keepaliveCount                   = 5
	// maxKeepaliveCount is the most unanswered keepalives that Linux allows.
	maxKeepaliveCount = 127
)

// attach sets the host's connection. From then on, an abort of c also resets that connection.
func (c *conn) attach(host hostConn) {
	c.lock()
	defer c.unlock()
	c.host = host
	c.configureKeepalive()
}

// configureKeepalive sets the TCP keepalive of the host's connection. A host that may sleep gets keepalives too,
// because it answers with a reset if it has restarted.
func (c *conn) configureKeepalive() {
	if c.host == nil {
		return
	}
	config := net.KeepAliveConfig{Enable: true, Idle: keepaliveIdle, Interval: keepaliveInterval, Count: keepaliveCount}
	if interval, maySleep := c.core.MaySleep(); maySleep {
		config.Interval, config.Count = max(keepaliveIdle, 4*interval/maxKeepaliveCount), maxKeepaliveCount
	}
	_ = c.host.SetKeepAliveConfig(config) // It fails only if the connection has ended.
}

// readHost returns the state of the host's connection, and watches it if the core waits for a change.
func (c *conn) readHost() (s conncore.HostState) {
	if c.host == nil {
		return s
	}
	if c.core.AwaitsHost() {
		c.host.Watch(c.tick)
	}
	s.Unacknowledged = c.host.Unacknowledged()
	s.Retransmits, s.Ended = c.host.Health()
	if s.Retransmits {
		s.Segments, s.Silence = c.host.SegmentsReceived(), c.host.Silence()
	}
	return s
}

// hostCloses records that a host at this end has sent a FIN or a reset to one behind the peer.
func (p *Peer) hostCloses(local, remote netip.AddrPort, reset bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.conns[p.link.Session.Lookup(p.keyOf(local, remote))]
	if c == nil {
		return
	}
	if reset {
		c.core.SawReset()
	} else {
		c.core.SawFIN()
	}
	c.wake()
	p.update(p.now())
}

// The kernel does not signal acknowledgements, so Watch polls the socket.
// The interval doubles between these bounds while the socket's backlog does not change.
const minSocketPoll, maxSocketPoll = 10 * time.Millisecond, time.Second

// A socket is a hostConn in the kernel.
type socket struct {
	*net.TCPConn
	end *netstack.Socket // end is the socket as the relay uses it.

	// The peer's lock guards these fields of Watch.
	poll     *time.Timer
	interval time.Duration
	backlog  int
}

func newSocket(c *net.TCPConn) *socket {
	s := &socket{TCPConn: c}
	s.end = netstack.NewSocket(s)
	return s
}

func (s *socket) Reset() { s.end.Reset() }

// SendKeepalive does nothing, because the kernel sends no keepalive while bytes are unacknowledged.
func (s *socket) SendKeepalive() {}

func (s *socket) Watch(f func()) {
	hasElapsed := false
	if s.poll != nil {
		hasElapsed = !s.poll.Stop()
	}
	switch backlog := s.Unacknowledged(); {
	case backlog != s.backlog:
		s.backlog, s.interval = backlog, minSocketPoll
	case hasElapsed:
		s.interval = min(2*s.interval, maxSocketPoll)
	}
	if s.backlog > 0 {
		s.poll = time.AfterFunc(s.interval, f)
	}
}
