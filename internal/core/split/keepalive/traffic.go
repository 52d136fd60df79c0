package keepalive

import "time"

// Arrivals count as regular if they are from minGap to maxGap apart. Closer ones belong to one burst. Rarer
// ones would be overdue no sooner than the heartbeat.
const minGap, maxGap = time.Second, DefaultHeartbeat * 2 / 3

// A Traffic decides when the heartbeat is too weak as evidence that a connection works.
//
// An idle connection loses nothing while a dead link goes unnoticed, but one with messages does. The link is
// therefore in doubt once the peer has been silent for three quarters of the client's keepalive, and either
//
//   - a message that has left this end is unacknowledged, or
//   - bytes have arrived regularly, and the next ones are overdue.
//
// The gateway then probes the peer before it answers a ping or sends one. That costs no more datagrams than the
// ping would without the gateways. The zero value has seen no traffic.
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

// InDoubt reports whether a ping needs a probe. The client has the keepalive interval, and the peer was
// last heard at heardAt and has acknowledged acked bytes.
func (t *Traffic) InDoubt(now, interval, heardAt time.Duration, acked int64) bool {
	if interval == 0 {
		interval = DefaultHeartbeat // Such a client may still ping to check its connection.
	}
	// With the usual keepalive of a minute, the heartbeat then makes most probes unnecessary.
	timeout := interval * 3 / 4
	expectedBy := t.arrivedAt + t.gap + max(t.gap/2, minGap)
	isOverdue := t.gap > 0 && heardAt < expectedBy && now >= max(expectedBy, heardAt+timeout)
	isUnacknowledged := acked < t.sentEnd && now >= max(t.sentAt, heardAt)+t.wait+timeout
	return isOverdue || isUnacknowledged
}
