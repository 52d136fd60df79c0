package splitmodel

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"sheaf/engine/lane/lanecore"
	"sheaf/engine/lane/thin"
	"sheaf/engine/split/stream"
)

// maxInFlight bounds the transmissions on their way to the hub. Beyond it, the oldest arrives early.
const maxInFlight = 1024

// A transmission is the output of one poll on its way to the other end.
type transmission struct {
	thin.Output // Output is owned.
	isReport    bool
	isCounted   bool
	arrives     time.Duration
}

// newCore returns the lane core of an end, which is in split mode from the start.
func (m *Model) newCore(e End) *lanecore.End {
	cfg := m.cfg.Cores[e]
	cfg.OnFrame = func(_ time.Duration, f lanecore.Frame, _ []lanecore.Arrival) { m.packets += f.Packets }
	core := lanecore.New(cfg)
	core.BeginSplit(drainable{m.gateways[e].Session, m, e}, false)
	return core
}

// A drainable is a session whose segments are due at once while the model drains.
// It also tells the pingers when the other end is heard.
type drainable struct {
	*stream.Session
	model *Model
	end   End
}

func (s drainable) Deadline() time.Duration {
	if s.model.draining && s.Unsent() {
		return s.model.now
	}
	return s.Session.Deadline()
}

func (s drainable) Heard(now time.Duration, frames uint64, rtt time.Duration) {
	revives := s.model.gateways[s.end].Heard(now, frames, rtt)
	if !revives {
		return
	}
	for _, c := range s.model.conns {
		h := &c.hosts[s.end]
		h.pinger.Revive()
		if h.beater != nil {
			h.beater.Revive()
		}
	}
}

func (m *Model) rtt() time.Duration { return m.cfg.Cores[Site].Path.RTT }

// Advance sends the frames that are due up to the given time.
func (m *Model) Advance(to time.Duration) error {
	for {
		m.runHosts()
		next := Site
		at := m.cores[Site].Deadline()
		if hub := m.cores[Hub].Deadline(); hub < at {
			next = Hub
			at = hub
		}
		if arrival := m.nextArrival(); arrival <= at && arrival < to {
			m.now = max(m.now, arrival)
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
		if err := m.poll(next); err != nil {
			return err
		}
	}
}

// drain sends frames without waiting, until the hosts have nothing more to send.
func (m *Model) drain() error {
	m.draining = true
	defer func() { m.draining = false }()
	for e := Site; ; e = 1 - e {
		if err := m.land(0); err != nil {
			return err
		}
		m.runHosts()
		if !m.gateways[Site].Session.Unsent() && !m.gateways[Hub].Session.Unsent() {
			return nil
		}
		if m.gateways[e].Session.Unsent() {
			if err := m.poll(e); err != nil {
				return err
			}
		}
	}
}

// poll sends what is due at an end.
func (m *Model) poll(e End) error {
	out, err := m.cores[e].Poll(m.now, nil)
	if err != nil {
		return err
	}
	return m.send(e, out)
}

// send puts an end's output, which is borrowed for the call, on the link.
func (m *Model) send(from End, out *thin.Output) error {
	if len(out.Datagrams) == 0 && len(out.Stream) == 0 {
		return nil
	}
	t := transmission{
		Output:   thin.Output{Datagrams: slices.Clone(out.Datagrams), Stream: bytes.Clone(out.Stream)},
		isReport: m.packets == 0, isCounted: !m.HasOnlyHeartbeats(), arrives: m.now + m.rtt(),
	}
	m.packets = 0
	if from == Hub {
		return m.receive(Hub, &t)
	}
	m.inFlight = append(m.inFlight, t)
	return m.land(maxInFlight)
}

// nextArrival returns when the site's oldest transmission reaches the hub, or Never.
func (m *Model) nextArrival() time.Duration {
	if len(m.inFlight) == 0 {
		return lanecore.Never
	}
	return m.inFlight[0].arrives
}

// land delivers the site's oldest transmissions until no more than keep are in flight.
func (m *Model) land(keep int) error {
	for ; len(m.inFlight) > keep; m.inFlight = m.inFlight[1:] {
		if err := m.receive(Site, &m.inFlight[0]); err != nil {
			return err
		}
	}
	return nil
}

// receive counts what an end has sent, and gives it to the other end.
func (m *Model) receive(from End, t *transmission) error {
	if t.isCounted {
		m.cfg.Link.Carry(from, m.now, &t.Output, t.isReport)
	}
	to := 1 - from
	if err := m.cores[to].Deliver(m.now, &t.Output, func(packets [][]byte) error {
		return m.deliver(to, packets)
	}); err != nil {
		return fmt.Errorf("receiving a frame: %w", err)
	}
	return nil
}

// deliver gives the segments among a frame's packets to an end's session.
func (m *Model) deliver(to End, packets [][]byte) error {
	var g stream.Segment
	for _, b := range packets {
		if !g.Parse(b) {
			continue
		}
		s, err := m.gateways[to].Session.Receive(m.now, &g, true)
		if err != nil {
			return err
		}
		if key := reverse(g.Key); s != nil && m.byKey[key] != nil {
			m.attach(m.byKey[key], to, s)
			delete(m.byKey, key)
		}
	}
	return nil
}
