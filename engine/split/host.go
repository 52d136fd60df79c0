package split

import (
	"net"
	"net/netip"
	"time"

	"sheaf/engine/split/conncore"
	"sheaf/engine/split/hosttcp"
)

// The gateway answers a host's TCP keepalives, so it must send its own to the other host in their place. Those
// stay on the local network.
const (
	keepaliveIdle     = 30 * time.Second
	keepaliveInterval = 5 * time.Second
	keepaliveCount    = 5
	// maxKeepaliveCount is the most unanswered keepalives that Linux allows.
	maxKeepaliveCount = 127
)

// attach sets the host's connection. From then on, an abort of c also resets that connection.
func (c *conn) attach(host hosttcp.Conn) {
	c.lock()
	defer c.unlock()
	if isClosed := c.peer.conns[c.stream] != c; isClosed || host == nil {
		return
	}
	c.host = host
	c.configureKeepalive()
	if c.core.IsAborted() {
		// The relay first delivers what a handshake has read ahead. The core follows no host any more, so without this
		// limit a dead one would hold the stream until TCP gives up.
		c.lateReset = c.peer.proxy.timers.AfterFunc(conncore.ResetStallTimeout, func() { go host.Reset() })
	}
}

// configureKeepalive sets the TCP keepalive of the host's connection. A host that may sleep gets keepalives too,
// because it answers with a reset if it has restarted.
func (c *conn) configureKeepalive() {
	if c.host == nil {
		return
	}
	config := net.KeepAliveConfig{Enable: true, Idle: keepaliveIdle, Interval: keepaliveInterval, Count: keepaliveCount}
	if interval, maySleep := c.core.MaySleep(); maySleep {
		config.Interval = max(keepaliveIdle, 4*interval/maxKeepaliveCount)
		config.Count = maxKeepaliveCount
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
		s.Segments = c.host.SegmentsReceived()
		s.Silence = c.host.Silence()
	}
	return s
}

// A hostSign is what a host's packet shows about its connection.
type hostSign uint8

const (
	signFIN hostSign = iota
	signReset
	signKeepalive
)

// hostShows records what a host at this end has sent to one behind the peer.
func (p *Peer) hostShows(local, remote netip.AddrPort, sign hostSign) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := p.conns[p.link.Session.Lookup(p.keyOf(local, remote))]
	if c == nil || c.mayRedial {
		return
	}
	switch sign {
	case signFIN:
		c.core.SawFIN()
	case signReset:
		c.core.SawReset()
	case signKeepalive:
		c.core.SawKeepalive(p.now())
	}
	c.wake()
	p.update(p.now())
}
