// Package quicmon follows a QUIC connection through quic-go's event stream (qlog). It feeds
// the path estimator and the byte counter, and it keeps futile retransmissions off the link.
//
// quic-go assumes a round trip of 100 ms until it has a sample, and offers no setting for
// that. On a 10 s path it sends each handshake flight six times before the first can be
// answered. During an outage it keeps retransmitting full packets. A Monitor recognises
// these probe-timeout packets and has the socket withhold them. To quic-go and to the peer
// that is ordinary packet loss.
package quicmon

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/quic-go/quic-go/qlog"
	"github.com/quic-go/quic-go/qlogwriter"

	"sheaf/tunnel/internal/congestion"
	"sheaf/tunnel/internal/socket"
)

// maxReleases is how many released packets may be lost, each after a small packet has crossed,
// before the path counts as an MTU black hole. A full congestion window leaves no room for the
// small packets that would give the estimator its evidence.
const maxReleases = 6

const (
	// A packet of more than largePacket bytes is probably part of a backlog.
	largePacket = socket.MaxPayload / 2
	// receivingTime is how long the peer counts as sending that backlog. A full packet takes as long on the
	// slowest supported link.
	receivingTime = 2 * time.Second
)

// Events is a set of things that happened on a connection.
type Events uint8

// The events that a Monitor reports.
const (
	Sent     Events = 1 << iota // A packet that must be acknowledged was sent.
	Received                    // An authentic packet arrived.
	Advanced                    // It was the first packet, or held more than an acknowledgement.
	Acked                       // It acknowledged packets in flight.
	Moved                       // The peer's address changed.
)

// A Snapshot is the state of a connection at one moment.
type Snapshot struct {
	Path congestion.Path
	// Awaiting is since when an acknowledgement has been outstanding, or zero.
	Awaiting time.Time
	// Heard is when the last packet arrived, and Sampled when the round trip was last measured.
	Heard, Sampled time.Time
	BlackHole      bool
}

// A Monitor is the qlog trace of one connection. Its methods are safe for concurrent use.
type Monitor struct {
	// Counter classifies the connection's bytes.
	Counter *socket.QUICCounter
	// Roamer follows the peer's port. It is nil at the end that dialed.
	Roamer *socket.Roamer

	socket  *socket.UDP
	headers int // The size of the IP and UDP headers.
	held    socket.Holder

	mu         sync.Mutex
	report     func(Events)
	estimator  congestion.Estimator
	gate       gate
	heard      time.Time
	heardLarge time.Time // When the last large packet with a lane's bytes arrived.
	pinged     time.Time
	released   time.Time
	releases   int // This many packets were released since the last acknowledgement.
	pingQueued bool
}

// New returns a monitor for a connection on s.
func New(s *socket.UDP, remote netip.AddrPort) *Monitor {
	return &Monitor{Counter: s.CountQUIC(remote), socket: s, headers: socket.UDPHeaders(remote.Addr())}
}

// Report sets the function that receives events. It runs on quic-go's goroutine and must
// not wait for the connection.
func (m *Monitor) Report(f func(Events)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.report = f
}

// Snapshot returns the current state.
func (m *Monitor) Snapshot() Snapshot {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := &m.estimator
	path := e.Path()
	path.Receiving = time.Since(m.heardLarge) < receivingTime
	return Snapshot{path, e.Awaiting(), m.heard, e.Sampled(), e.BlackHole() || m.releases > maxReleases}
}

// Estimates returns the path, and the size of quic-go's congestion window.
func (m *Monitor) Estimates() (_ congestion.Path, quicWindow int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.estimator.Path(), m.gate.metrics.CongestionWindow
}

// AckedSince reports whether a QUIC packet that was sent at t or later has been acknowledged.
func (m *Monitor) AckedSince(t time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !m.estimator.Confirmed().Before(t)
}

// SentUntracked records a thin datagram, whose acknowledgement only its lane
// sees.
func (m *Monitor) SentUntracked(now time.Time, size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.estimator.SentUntracked(now, size)
}

// RecordDatagram records a datagram that is sent outside QUIC.
func (m *Monitor) RecordDatagram(now time.Time, size int) congestion.SentDatagram {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.estimator.RecordDatagram(now, size)
}

// RecordDelivery records which of those datagrams have arrived or were lost.
func (m *Monitor) RecordDelivery(now time.Time, d congestion.Delivery) {
	m.mu.Lock()
	m.estimator.RecordDelivery(now, d)
	report := m.report
	m.mu.Unlock()
	if report != nil {
		report(Acked)
	}
}

// ReceivedChunk records that a new chunk of the given size has arrived outside QUIC.
func (m *Monitor) ReceivedChunk(size int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if size > largePacket {
		m.heardLarge = time.Now()
	}
}

// Suspend withholds all retransmissions until the next acknowledgement arrives.
func (m *Monitor) Suspend() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.gate.suspended = true
}

// Ping reports whether quic-go would send a datagram frame now, and expects the
// caller to queue one if so. Otherwise it releases a withheld packet, provided
// that a packet has arrived since the last call.
func (m *Monitor) Ping() (possible bool) {
	m.mu.Lock()
	possible = !m.blocked()
	heard := m.heard.After(m.pinged)
	m.pinged = time.Now()
	m.pingQueued = m.pingQueued || possible
	m.mu.Unlock()
	if !possible && heard {
		m.Release()
	}
	return possible
}

// Release restarts a suspended connection whose congestion window is full, on a sign that
// the path is back. Such a connection cannot send a ping, and quic-go's next retransmission
// may be a minute away, so the last withheld one is sent instead.
func (m *Monitor) Release() {
	m.mu.Lock()
	now := time.Now()
	due := m.gate.suspended && m.blocked() &&
		now.Sub(m.released) > time.Duration(m.releases)*m.estimator.Path().Timeout()
	if due {
		m.released = now
		m.gate.passNext = true
		m.releases++
	}
	m.mu.Unlock()
	if !due {
		return
	}
	if p, ok := m.socket.Held(&m.held); ok {
		_ = m.socket.Send(p) // It may be lost like any probe.
	}
}

func (m *Monitor) blocked() bool {
	return m.pingQueued || m.gate.metrics.BytesInFlight >= m.gate.metrics.CongestionWindow
}

// AddProducer implements qlogwriter.Trace.
func (m *Monitor) AddProducer() qlogwriter.Recorder { return m }

// Close implements qlogwriter.Recorder. quic-go calls it when the connection has ended.
func (m *Monitor) Close() error {
	m.socket.CancelDiversions(&m.held)
	m.Counter.Close()
	if m.Roamer != nil {
		m.Roamer.Close()
	}
	return nil
}

// RecordEvent implements qlogwriter.Recorder.
func (m *Monitor) RecordEvent(event qlogwriter.Event) {
	var events Events
	m.mu.Lock()
	if m.Roamer != nil && m.Roamer.Record(event) {
		events = Moved
		m.estimator.Moved(time.Now()) // What went to the old port was not lost to congestion.
	}
	switch e := event.(type) {
	case qlog.PacketSent:
		events = m.sent(time.Now(), &e)
	case qlog.PacketReceived:
		m.Counter.Received(&e)
		events |= m.received(time.Now(), &e)
	case qlog.PacketDropped:
		m.Counter.Dropped(&e)
	case qlog.MetricsUpdated:
		m.gate.metrics = e
	case qlog.PTOCountUpdated:
		m.gate.timeout(e.PTOCount)
	case qlog.TupleAssigned:
		if e.TupleID == "" { // Other tuples are paths that are still being validated.
			events = Moved
			m.estimator.Moved(time.Now())
		}
	}
	report := m.report
	m.mu.Unlock()
	if events != 0 && report != nil {
		report(events)
	}
}

func (m *Monitor) sent(now time.Time, e *qlog.PacketSent) Events {
	if e.Tuple != "" || !slices.ContainsFunc(e.Frames, elicitsAck) {
		m.Counter.Sent(e)
		return 0
	}
	if slices.ContainsFunc(e.Frames, isFrame[qlog.DatagramFrame]) {
		m.pingQueued = false
	}
	p := congestion.Packet{
		Space:  spaceOf(e.Header),
		Number: int64(e.Header.PacketNumber),
		Size:   e.Raw.Length + m.headers,
	}
	needed := e.DatagramPayloadChecksum == 0 || slices.ContainsFunc(e.Frames, isFrame[qlog.AckFrame])
	p.Withheld = m.gate.withholds(now, m.estimator.Path(), p.Size, needed)
	if p.Withheld {
		m.socket.Divert(e.DatagramPayloadChecksum, &m.held)
	} else {
		m.Counter.Sent(e)
	}
	m.estimator.Sent(now, p)
	return Sent
}

func (m *Monitor) received(now time.Time, e *qlog.PacketReceived) Events {
	events := Received
	if m.heard.IsZero() || slices.ContainsFunc(e.Frames, elicitsAck) {
		events |= Advanced
	}
	m.heard = now
	if e.Raw.Length > largePacket && slices.ContainsFunc(e.Frames, isFrame[qlog.StreamFrame]) {
		m.heardLarge = now
	}
	if m.gate.suspended {
		m.estimator.Outage(now)
	}
	// An end behind a NAT may not know that its address has changed until its
	// peer validates the new path.
	if slices.ContainsFunc(e.Frames, isFrame[qlog.PathChallengeFrame]) {
		m.estimator.Moved(now)
	}
	for _, f := range e.Frames {
		if ack, ok := f.Frame.(*qlog.AckFrame); ok {
			covers := func(n int64) bool { return ack.AcksPacket(qlog.PacketNumber(n)) }
			if m.estimator.Acked(now, congestion.Ack{
				Space:   spaceOf(e.Header),
				Largest: int64(ack.LargestAcked()),
				Delay:   ack.DelayTime,
				Covers:  covers,
			}) {
				events = events | Acked
				m.releases = 0
				m.gate.acked(m.estimator.Awaiting().IsZero())
			}
		}
	}
	// A peer that sends again without having acknowledged anything has missed the first flight.
	if path := m.estimator.Path(); path.RTT == 0 && path.InFlight > 0 && e.Header.PacketType == qlog.PacketTypeInitial {
		m.gate.passNext = true
	}
	return events
}

func spaceOf(h qlog.PacketHeader) int {
	switch h.PacketType {
	case qlog.PacketTypeInitial:
		return 0
	case qlog.PacketTypeHandshake:
		return 1
	}
	return 2
}

func isFrame[F qlog.AckFrame | qlog.DatagramFrame | qlog.PathChallengeFrame | qlog.StreamFrame](f qlog.Frame) bool {
	_, ok := f.Frame.(*F)
	return ok
}

// elicitsAck follows RFC 9002 section 2.
func elicitsAck(f qlog.Frame) bool {
	switch f.Frame.(type) {
	case *qlog.AckFrame, *qlog.PaddingFrame, *qlog.ConnectionCloseFrame:
		return false
	}
	return true
}
