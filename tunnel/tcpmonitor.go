package tunnel

import (
	"cmp"
	"net"
	"sync"
	"time"

	"sheaf/tunnel/internal/liveness"
	"sheaf/tunnel/internal/socket"
)

// maxKeepaliveProbes is the most that Linux allows. The state machine, not the kernel, should
// decide when a silent connection ends.
const maxKeepaliveProbes = 127

// minKeepalive is the shortest keepalive time that kernels accept.
const minKeepalive = time.Second

// A tcpMonitor observes a TCP connection by polling the kernel's counters. On systems
// without them, only the kernel's own timeouts detect a dead connection.
type tcpMonitor struct {
	tcp       *socket.TCP
	activity  *activity
	keepalive net.KeepAliveConfig

	mu        sync.Mutex
	last      liveness.Observation
	received  uint64    // The kernel's count of segments at the last poll.
	written   bool      // There has been a write since the last observation.
	pinged    time.Time // When the unanswered ping was sent, or zero.
	suspended bool      // The kernel must not repeat pings by itself.
}

func (m *tcpMonitor) start(conn *socket.TCP, p *Peer) {
	interval := p.t.cfg.KeepAlive
	m.tcp, m.activity = conn, &p.activity
	m.keepalive = net.KeepAliveConfig{Enable: true, Idle: interval, Interval: interval, Count: maxKeepaliveProbes}
	conn.SetKeepAliveConfig(m.keepalive)
	m.poll(false)
}

func (m *tcpMonitor) path() Path {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.last.Path
}

// writing is called before each write. Only the first one after an observation makes a
// system call.
func (m *tcpMonitor) writing() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.written {
		m.written = true
		m.poll(true)
	}
}

func (m *tcpMonitor) observe() liveness.Observation {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.written = false
	m.poll(false)
	return m.last
}

// act sends a ping by making the kernel's keepalive due.
func (m *tcpMonitor) act(a liveness.Action) {
	m.mu.Lock()
	defer m.mu.Unlock()
	soon := m.keepalive
	soon.Idle = minKeepalive
	switch {
	case a.Op == liveness.Suspend:
		m.suspended = true
		m.tcp.SetKeepAliveConfig(m.keepalive)
	// On some systems each change restarts the timer, so the last one must have had its time.
	case a.Op == liveness.Ping && m.poll(true) && time.Since(m.pinged) > 2*minKeepalive:
		m.pinged = time.Now()
		if !m.suspended {
			soon.Interval = max(minKeepalive, m.last.Path.RTT)
		}
		m.tcp.SetKeepAliveConfig(soon)
	}
}

// poll updates the observation and reports whether the kernel has counters. If sending is
// set, a segment is about to leave. The caller holds mu.
func (m *tcpMonitor) poll(sending bool) bool {
	o, now := &m.last, time.Now()
	o.Sampled = now
	info, ok := m.tcp.Info()
	if !ok {
		return false
	}
	if info.Received != m.received {
		m.received, o.Heard, o.Awaiting = info.Received, now, time.Time{}
		m.suspended = false
		if !m.pinged.IsZero() {
			m.pinged = time.Time{}
			m.tcp.SetKeepAliveConfig(m.keepalive)
		}
	}
	if info.ZeroWindow {
		o.Awaiting = time.Time{} // The peer is not reading, so it owes no acknowledgement.
	} else if o.Awaiting.IsZero() && (sending || info.Unacked > 0) {
		o.Awaiting = now
	}
	o.Path = Path{RTT: info.RTT, MinRTT: min(cmp.Or(o.Path.MinRTT, info.RTT), info.RTT), LatestRTT: info.RTT, RTTVar: info.RTT / 2}
	o.Path.Loss = min(float64(info.Resent)/float64(max(info.DataSent, 1)), 1)
	if !o.Awaiting.IsZero() {
		o.Path.InFlight = int(max(info.Unacked, 1)) * socket.MaxSegment
		m.activity.traffic() // Nothing reports the acknowledgement, so polling must go on.
	}
	return true
}
