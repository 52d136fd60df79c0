package advice

import (
	"time"

	"sheaf/engine/config/splittimes"
	"sheaf/engine/lane/thin"
	"sheaf/engine/split/estimate"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/linksize"
	"sheaf/tunnel"
)

// framing is the part of a frame that a batch needs only once. A report has nothing else.
const framing = 5

// packets describes the packets in which the link carries small frames.
func (l *Link) packets() estimate.Transport {
	if l.Thin {
		return estimate.Transport{Overhead: linksize.ThinOverhead, Ack: estimate.Datagram(framing), AckDelay: thin.Hold}
	}
	return l.Stream
}

// A model adds up what a lane's frames would cost on the link if they were sent by the rules of split
// mode. Its arrays are indexed by tunnel.Direction.
type model struct {
	bytes int64

	batchEnd  [2]time.Duration // batchEnd is when the current batch of one-way messages leaves.
	batchSize [2]int
	sentAt    [2]time.Duration
	// acks are those of the transport or of thin datagrams. Frames on the stream also have reports.
	acks, reports confirmations
}

// confirmations follows the requests for one kind of acknowledgement.
type confirmations struct {
	answerBy [2]time.Duration // Until answerBy, a frame can replace an acknowledgement that has been counted.
	askedAt  time.Duration
}

// A request describes a frame to [confirmations.add].
type request struct {
	kind stream.Kind
	// always is set if every frame is acknowledged, sparse if the next one would reveal a loss too late,
	// and waits if it leaves too late to carry an acknowledgement.
	always, sparse, waits bool
	// hold is how long after now the other end may still send a frame that carries the acknowledgement.
	hold time.Duration
}

// add returns by how many a frame changes the number of acknowledgements in packets of their own.
func (c *confirmations) add(now time.Duration, d tunnel.Direction, r request) (change int) {
	answers := !r.waits && now < c.answerBy[d]
	if answers {
		c.answerBy[d] = 0
		change--
	}
	overdue := r.sparse || stream.HeartbeatIsNear(now-c.askedAt, splittimes.DefaultHeartbeat)
	asks := r.always || r.kind.Asks(answers, r.kind == stream.OneWay && overdue)
	if asks && now >= c.answerBy[1-d] {
		c.answerBy[1-d] = now + r.hold
		c.askedAt = now
		change++
	}
	return change
}

// extend gives the next frame in a direction more time to replace an acknowledgement, if one has been counted.
func (c *confirmations) extend(d tunnel.Direction, by time.Duration) {
	if c.answerBy[d] != 0 {
		c.answerBy[d] += by
	}
}

// add counts a frame of some size and kind. A one-way frame may wait for the window, and a frame of
// kind 0 never asks for an acknowledgement.
func (m *model) add(
	now time.Duration, d tunnel.Direction, size int, kind stream.Kind, window time.Duration, link *Link,
) {
	packets := link.packets()
	if idle := now - max(m.sentAt[0], m.sentAt[1]); idle > tunnel.DefaultKeepAlive {
		m.bytes += 2 * int64(packets.Ack) * int64(idle/tunnel.DefaultKeepAlive)
	}
	gap := now - m.sentAt[d]
	waits := kind == stream.OneWay && window > 0
	if now < m.batchEnd[d] && m.batchSize[d]+size <= linksize.FullBatch {
		m.bytes += int64(max(size-framing, 0))
		m.batchSize[d] += max(size-framing, 0)
		if waits {
			return
		}
		m.batchEnd[d] = 0 // The batch, which has been counted, leaves with this frame.
	} else {
		m.bytes += int64(size + packets.Overhead)
		m.batchEnd[d] = 0
		if waits {
			m.batchEnd[d] = now + window
			m.batchSize[d] = size
		}
	}
	m.sentAt[d] = now

	var rtt time.Duration // The peer's frames are seen a round trip after those that they answer.
	if d == tunnel.Sent {
		rtt = link.RTT
	}
	ack := request{
		kind:   kind,
		always: !link.Thin,
		sparse: stream.IsSparse(gap, window),
		waits:  waits,
		hold:   rtt + packets.AckDelay,
	}
	m.bytes += int64(m.acks.add(now, d, ack) * packets.Ack)
	if !link.Thin && kind != 0 {
		report := request{kind: kind, always: !link.Reliable, hold: rtt + link.ReportDelay}
		m.bytes += int64(m.reports.add(now, d, report) * (packets.Overhead + framing + packets.Ack))
	}
}
