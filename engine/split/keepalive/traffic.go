package keepalive

import (
	"time"

	"sheaf/engine/config/splittimes"
)

// Arrivals count as regular if they are from minGap to maxGap apart. Closer ones belong to one burst. Rarer
// ones would be overdue no sooner than the heartbeat.
const minGap, maxGap = time.Second, splittimes.DefaultHeartbeat * 2 / 3

// A Doubt says why the heartbeat is too weak as evidence that a connection works.
type Doubt uint8

const (
	// NoDoubt means that the heartbeat is enough.
	NoDoubt Doubt = iota
	// Unacknowledged means that the peer has not acknowledged a message that has left this end.
	Unacknowledged
	// Overdue means that bytes have arrived regularly, and that the next ones are late.
	Overdue
)

// A Traffic finds the [Doubt] of one connection.
//
// An idle connection loses nothing while a dead link goes unnoticed, but one with messages does. Those put the link in
// doubt once the peer has been silent for three quarters of the client's keepalive. The gateway then probes the peer when
// a ping or an answer is due. That costs no more datagrams than the ping would without the gateways.
// The zero value has seen no traffic.
type Traffic struct {
	sentEnd int64         // sentEnd is the stream's length at the end of the last message.
	sentAt  time.Duration // sentAt is when the host began to have unacknowledged messages.
	wait    time.Duration // wait is the longest window of those.

	arrivedAt time.Duration // arrivedAt is when the last burst began, or 0.
	gap       time.Duration // gap is the time between the last two bursts, or 0.
}

// Sent records a message of the host that may wait for the given time. It makes the stream end bytes long, of
// which the peer has acknowledged acked.
func (t *Traffic) Sent(now, wait time.Duration, end, acked int64) {
	if acked >= t.sentEnd {
		t.sentAt = now
		t.wait = 0
	}
	t.sentEnd = end
	t.wait = max(t.wait, wait)
}

// Arrived records that bytes have come from the peer, after the CONNACK.
func (t *Traffic) Arrived(now time.Duration) {
	switch gap := now - t.arrivedAt; {
	case t.arrivedAt == 0, gap > maxGap:
		t.arrivedAt = now
		t.gap = 0
	case gap >= minGap:
		t.arrivedAt = now
		t.gap = gap
	}
}

// Doubt returns why a ping needs a probe, and prefers Overdue if both reasons hold. The client has the keepalive interval,
// and the peer was last heard at heardAt and has acknowledged acked bytes.
func (t *Traffic) Doubt(now, interval, heardAt time.Duration, acked int64) Doubt {
	if interval == 0 {
		interval = splittimes.DefaultHeartbeat // Such a client may still ping to check its connection.
	}
	// With the usual keepalive of a minute, the heartbeat then makes most probes unnecessary.
	timeout := interval * 3 / 4
	expectedBy := t.arrivedAt + t.gap + max(t.gap/2, minGap)

	switch {
	case t.gap > 0 && heardAt < expectedBy && now >= max(expectedBy, heardAt+timeout):
		return Overdue
	case acked < t.sentEnd && now >= max(t.sentAt, heardAt)+t.wait+timeout:
		return Unacknowledged
	}
	return NoDoubt
}
