package splitmodel

import (
	"cmp"
	"fmt"
	"time"

	"sheaf/engine/lane/lanecore"
)

// begin records that a host has sent something that crosses the link.
func (m *Model) begin() {
	if m.begunAt == lanecore.Never {
		m.begunAt = m.now
		m.firstHeartbeat = m.heartbeat
	}
}

// HasOnlyHeartbeats reports whether the capture repeats, and the gateways have so far had nothing to send but
// heartbeats. The Link has not been given those.
func (m *Model) HasOnlyHeartbeats() bool {
	return m.cfg.Repeats && m.begunAt == lanecore.Never && m.heartbeat > 0
}

// RepeatsAt returns when the first message would come again, if the capture repeats with the given period. The Link
// has the heartbeats of exactly one period if the model finishes then.
func (m *Model) RepeatsAt(period time.Duration) time.Duration {
	if m.begunAt == lanecore.Never {
		return period
	}
	return m.begunAt + period
}

// Finish sends what still waits at the given time, and the reactions to it.
func (m *Model) Finish(at time.Duration) error {
	site := &m.gateways[Site]
	m.runHosts()
	if m.cfg.Repeats { // The connections of the capture's beginning may have closed since.
		site.Session.SetHeartbeat(cmp.Or(m.heartbeat, m.firstHeartbeat))
	}
	if err := m.Advance(at); err != nil {
		return err
	}

	site.Session.SetHeartbeat(0)
	if err := m.drain(); err != nil {
		return err
	}
	if m.queued > 0 {
		return fmt.Errorf("%d bytes were not delivered", m.queued)
	}
	return m.Advance(m.now + m.rtt() + time.Second) // The last frames are acknowledged.
}

// Idle replaces Finish if the model has had only heartbeats. It gives the Link those of the given time.
func (m *Model) Idle(d time.Duration) error {
	m.begin()
	return m.Finish(m.RepeatsAt(d))
}
