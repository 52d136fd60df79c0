// Package splitmodel predicts what a capture would cost in split mode.
//
// A [Capture] reassembles what the hosts wrote. A [Model] gives that to the gateways' own streams,
// windows and codec, and its link counts the frames.
//
// The site's frames take the whole round trip, and the hub's arrive at once. A capture at the site has
// the broker's replies one round trip after their requests, so they are known when they are needed.
//
// Limitations: hosts read at once. A host reacts to a reply as soon as it has it, but the times of its
// messages are those of the capture. MQTT's pings never cross, even on a connection that a gateway
// would not follow.
package splitmodel

import (
	"bytes"
	"fmt"
	"net/netip"
	"time"

	"sheaf/engine/aggregate"
	"sheaf/internal/split/hold"
	"sheaf/internal/split/keepalive"
	"sheaf/internal/split/stream"
)

// An End is one of the two gateways.
type End int

// The clients are at the Site, and the broker is at the Hub.
const Site, Hub End = 0, 1

// maxQueued bounds the bytes of reactions that wait for their cause. Beyond it, hosts do not wait.
const maxQueued = 16 << 20

// maxInFlight bounds the frames on their way to the hub. Beyond it, the oldest arrives early.
const maxInFlight = 1024

// A Link carries frames and says when the transport wants one.
type Link interface {
	// Send takes a frame with so many packets, which is borrowed for the call.
	Send(from End, now time.Duration, frame []byte, packets int, asks bool)
	// Due returns when an end must answer a request, and when it must report on stream frames.
	Due(End) (answer, report time.Duration)
}

// Config describes the two gateways. Each array is indexed by End.
type Config struct {
	Lanes     [2]*aggregate.Lane
	Policies  [2]*hold.Policy
	Heartbeat time.Duration
	RTT       time.Duration
	Link      Link
}

// A Model is two gateways in split mode.
type Model struct {
	cfg      Config
	sessions [2]*stream.Session
	segments [2]int // segments counts those in each Merger.
	conns    map[*captured]*conn
	byKey    map[stream.Key]*conn // byKey has the connections whose SYN has not arrived, by the opener's key.
	inFlight []frame              // inFlight has the site's frames that have not reached the hub.
	ready    []*conn              // ready has the connections whose hosts may be able to act.
	mqtt     int                  // mqtt counts the open connections of that protocol.
	queued   int
	draining bool
	now      time.Duration

	segment []byte
}

// A frame is on its way to the other end.
type frame struct {
	data    []byte // data is owned.
	packets int
	asks    bool
	arrives time.Duration
}

// A conn is one connection, with a host at each end.
type conn struct {
	captured            *captured
	hosts               [2]host
	opened, ready, mqtt bool
}

type host struct {
	stream    *stream.Stream // stream is nil until this end has sent or received the SYN.
	flow      hold.Flow
	keepalive keepalive.Conn
	queue     []Write // queue holds what the host has yet to do. Its data is owned.
	received  int64
	// rest is the part of queue[0].data for which the stream had no room, with its delivery.
	rest     []byte
	delivery stream.Delivery
	done     bool
}

// New returns a model of gateways that are connected.
func New(cfg Config) *Model {
	m := &Model{cfg: cfg, conns: make(map[*captured]*conn), byKey: make(map[stream.Key]*conn)}
	for e := range m.sessions {
		m.sessions[e] = stream.NewSession(nil, cfg.Policies[e].Settings().Burst)
	}
	return m
}

// AddPacket carries a packet that stays in packet mode. Time must not run backwards.
func (m *Model) AddPacket(at time.Duration, from End, packet []byte) error {
	if err := m.Advance(at); err != nil {
		return err
	}
	return m.add(from, packet)
}

// Add carries what a host has written. Time must not run backwards.
func (m *Model) Add(at time.Duration, w Write) error {
	if err := m.Advance(at); err != nil || w.conn == nil {
		return err
	}
	c := m.conns[w.conn]
	if c == nil {
		c = &conn{captured: w.conn}
		c.hosts[Site].keepalive, c.hosts[Hub].keepalive = keepalive.New(keepalive.Client), keepalive.New(keepalive.Broker)
		m.conns[w.conn] = c
	}
	if w.mqtt && !c.mqtt {
		m.followMQTT(c)
	}
	if len(w.data) > 0 || w.fin || w.rst {
		if !c.opened {
			if err := m.open(c, w.from); err != nil {
				return err
			}
		}
		w.data = bytes.Clone(w.data)
		m.queued += len(w.data)
		if m.queued > maxQueued {
			w.after = 0
		}
		c.hosts[w.from].queue = append(c.hosts[w.from].queue, w)
		m.wake(c)
	}
	return nil
}

// open opens the stream of a connection for its first write. The SYN is not sent at its captured time,
// because a client of split mode does not wait a round trip between its SYN and its data. A connection
// that began before the capture needs no frame to open, so its SYN rides with that write, from either end.
//
// If an earlier connection still has the ports, a real client would repeat its SYN a second later. The
// model gives it the next port instead.
func (m *Model) open(c *conn, writer End) error {
	e, key, delivery := Site, c.captured.key, m.cfg.Policies[Site].Open()
	if c.captured.resumed {
		e, delivery = writer, stream.Delivery{Wait: hold.MaxWindow, Kind: stream.OneWay}
	}
	own := func() stream.Key {
		if e == Hub {
			return reverse(key)
		}
		return key
	}
	for m.sessions[e].CanOpen(m.now, own()) == stream.ErrInUse {
		key.Local = netip.AddrPortFrom(key.Local.Addr(), key.Local.Port()+1)
	}
	if m.sessions[e].CanOpen(m.now, own()) == stream.ErrFull {
		m.sessions[e].Flush(m.now)
		if err := m.drain(); err != nil {
			return err
		}
	}
	s, err := m.sessions[e].Open(m.now, own(), delivery)
	if err != nil {
		return err
	}
	c.opened, m.byKey[own()] = true, c
	m.attach(c, e, s)
	return nil
}

func reverse(key stream.Key) stream.Key { return stream.Key{Local: key.Remote, Remote: key.Local} }

func (m *Model) attach(c *conn, e End, s *stream.Stream) {
	h := &c.hosts[e]
	h.stream, h.flow = s, m.cfg.Policies[e].NewFlow(s.Key())
	s.Notify = func() { m.wake(c) }
	m.wake(c)
}

// followMQTT starts the heartbeat. A connection that began before the capture is assumed to have
// had the plainest handshake, with a stored session.
func (m *Model) followMQTT(c *conn) {
	c.mqtt = true
	m.countMQTT(1)
	if c.captured.resumed {
		connect, connack := []byte("\x10\x0c\x00\x04MQTT\x04\x00\x00\x00\x00\x00"), []byte("\x20\x02\x01\x00")
		client, broker := &c.hosts[Site].keepalive, &c.hosts[Hub].keepalive
		client.FromHost(m.now, connect)
		broker.ToHost(m.now, connect)
		broker.FromHost(m.now, connack)
		client.ToHost(m.now, connack)
	}
}

func (m *Model) countMQTT(change int) {
	m.mqtt += change
	if m.mqtt > 0 {
		m.sessions[Site].SetHeartbeat(keepalive.Heartbeat(keepalive.Client, m.cfg.Heartbeat))
	} else {
		m.sessions[Site].SetHeartbeat(0)
	}
}

func (m *Model) wake(c *conn) {
	if !c.ready {
		c.ready, m.ready = true, append(m.ready, c)
	}
}

// runHosts lets the hosts read what has arrived, and do what they are now free to do.
func (m *Model) runHosts() {
	for i := 0; i < len(m.ready); i++ {
		c := m.ready[i]
		c.ready = false
		m.runHost(&c.hosts[Site])
		m.runHost(&c.hosts[Hub])
		if c.hosts[Site].done && c.hosts[Hub].done && m.conns[c.captured] == c {
			delete(m.conns, c.captured)
			if c.mqtt {
				m.countMQTT(-1)
			}
		}
	}
	clear(m.ready)
	m.ready = m.ready[:0]
}

func (m *Model) runHost(h *host) {
	if h.stream == nil {
		return
	}
	if b, _ := h.stream.Peek(); len(b) > 0 {
		h.keepalive.ToHost(m.now, b)
		h.stream.Consume(m.now, len(b))
		h.flow.Received(m.now)
		h.received += int64(len(b))
	}
	broken := h.stream.Err() != nil
	for ; len(h.queue) > 0 && (broken || h.received >= h.queue[0].after || h.stream.PeerClosed()); h.queue = h.queue[1:] {
		w := &h.queue[0]
		if h.rest == nil && len(w.data) > 0 {
			h.keepalive.FromHost(m.now, w.data)
			h.rest, h.delivery = w.data, h.flow.Delivery(m.now, w.data, &h.keepalive)
		}
		h.rest = h.rest[h.stream.Write(m.now, h.rest, h.delivery):]
		if len(h.rest) > 0 && !broken && !h.done {
			return
		}
		h.rest, m.queued = nil, m.queued-len(w.data)
		if w.rst {
			h.stream.Reset(m.now, h.flow.Close(&h.keepalive))
		} else if w.fin {
			h.stream.CloseWrite(m.now, h.flow.Close(&h.keepalive))
		}
		h.done = h.done || w.fin || w.rst
	}
	h.done = h.done || broken
}

// Advance sends the frames that are due up to the given time.
func (m *Model) Advance(to time.Duration) error {
	for {
		m.runHosts()
		next, at := Site, m.deadline(Site)
		if hub := m.deadline(Hub); hub < at {
			next, at = Hub, hub
		}
		if len(m.inFlight) > 0 && m.inFlight[0].arrives <= at && m.inFlight[0].arrives < to {
			m.now = max(m.now, m.inFlight[0].arrives)
			if err := m.land(len(m.inFlight) - 1); err != nil {
				return err
			}
			continue
		}
		if at >= to {
			m.now = max(m.now, to)
			return nil
		}
		m.now = max(m.now, at)
		if err := m.write(next); err != nil {
			return err
		}
	}
}

// Finish sends what still waits at the given time, and the reactions to it.
func (m *Model) Finish(at time.Duration) error {
	if err := m.Advance(at); err != nil {
		return err
	}
	m.sessions[Site].SetHeartbeat(0)
	if err := m.drain(); err != nil {
		return err
	}
	if m.queued > 0 {
		return fmt.Errorf("%d bytes were not delivered", m.queued)
	}
	return m.Advance(m.now + m.cfg.RTT + time.Second) // The last frames are acknowledged.
}

// drain sends frames without waiting, until the hosts have nothing more to say.
func (m *Model) drain() error {
	m.draining = true
	defer func() { m.draining = false }()
	for e := Site; ; e = 1 - e {
		if err := m.land(0); err != nil {
			return err
		}
		m.runHosts()
		if !m.sessions[Site].Unsent() && !m.sessions[Hub].Unsent() {
			return nil
		}
		if m.sessions[e].Unsent() {
			if err := m.write(e); err != nil {
				return err
			}
		}
	}
}

// due is Link.Due. The link learns of a frame when it arrives, so a frame in flight may have answered already.
func (m *Model) due(e End) (answer, report time.Duration) {
	if e == Site && len(m.inFlight) > 0 {
		return stream.Never, stream.Never
	}
	return m.cfg.Link.Due(e)
}

func (m *Model) deadline(e End) time.Duration {
	answer, report := m.due(e)
	at := min(answer, report, m.sessions[e].Deadline())
	if due, _, ok := m.cfg.Lanes[e].Merger.Deadline(); ok {
		at = min(at, due)
	}
	return at
}

// write sends an end's frame, as a lane's writer does.
func (m *Model) write(e End) error {
	merger := &m.cfg.Lanes[e].Merger
	answer, report := m.due(e)
	if due, _, ok := merger.Deadline(); report > m.now || m.draining || ok && due <= m.now || min(answer, m.sessions[e].Deadline()) <= m.now {
		for {
			m.segment = m.sessions[e].Next(m.segment[:0], m.now, merger.Stats().Frames+1, false)
			if len(m.segment) == 0 {
				break
			}
			m.segments[e]++
			if err := m.add(e, m.segment); err != nil {
				return err
			}
		}
	}
	answer, report = m.due(e)
	if merger.Pending() == 0 && min(answer, report) > m.now {
		return nil
	}
	return m.flush(e)
}

func (m *Model) add(e End, packet []byte) error {
	merger := &m.cfg.Lanes[e].Merger
	if err := merger.Add(m.now, packet); err != nil {
		return err
	}
	if _, reason, _ := merger.Deadline(); reason == aggregate.FlushFull {
		return m.flush(e)
	}
	return nil
}

// flush sends a frame.
func (m *Model) flush(e End) error {
	merger := &m.cfg.Lanes[e].Merger
	f := frame{packets: merger.Pending(), arrives: m.now + m.cfg.RTT}
	f.data = merger.Report(nil, m.now)
	answer, _ := m.due(e)
	f.asks = m.sessions[e].Flushed(m.now, merger.Stats().Frames, len(f.data), answer != stream.Never) || f.packets > m.segments[e] && merger.Asks()
	m.segments[e] = 0
	if e == Hub {
		return m.receive(Hub, f)
	}
	m.inFlight = append(m.inFlight, f)
	return m.land(maxInFlight)
}

// land delivers the site's oldest frames until no more than keep are in flight.
func (m *Model) land(keep int) error {
	for ; len(m.inFlight) > keep; m.inFlight = m.inFlight[1:] {
		if err := m.receive(Site, m.inFlight[0]); err != nil {
			return err
		}
	}
	return nil
}

// receive counts a frame that an end has sent, and gives its segments to the other end.
func (m *Model) receive(from End, f frame) error {
	far, peer := m.cfg.Lanes[1-from], m.sessions[1-from]
	m.cfg.Link.Send(from, m.now, f.data, f.packets, f.asks)
	packets, _, err := far.Expander.Expand(f.data)
	if err != nil {
		return fmt.Errorf("a frame could not be decoded: %w", err)
	}
	peer.Heard(m.now, far.Merger.Stats().Frames-far.Outstanding(), m.cfg.RTT)
	var g stream.Segment
	for _, b := range packets {
		if !g.Parse(b) {
			continue
		}
		s, err := peer.Receive(m.now, &g, true)
		if err != nil {
			return err
		}
		if key := reverse(g.Key); s != nil && m.byKey[key] != nil {
			m.attach(m.byKey[key], 1-from, s)
			delete(m.byKey, key)
		}
	}
	return nil
}
