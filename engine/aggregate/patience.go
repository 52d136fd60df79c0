package aggregate

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/seqnum"

	"sheaf/parsers"
)

// A patience is how one segment may wait. It follows from what the segment is (traits) and
// from what its flow did before (pace):
//
//	segment                                class   limit, by default           asks
//	SYN, FIN, RST, ICMP, a connect         urgent                              yes
//	a message                              data                                yes
//	an acknowledgement of a busy flow      data                                with payload
//	  of a thin one                        ack     25 ms                       no
//	  of one that keeps a steady interval  ack     a tenth of that, to 100 ms  no
//	    if it is a message, like PUBACK    ack     the same, to 50 ms          no
//	a keepalive, and its copies            ping    100 ms                      with payload
//	its answer                             pong    5 ms; of a heartbeat, 25    no
//	what trails them: acknowledgements,
//	  D-SACKs, copies of the answer        ping    150 ms                      no
//	a ping or answer close behind payload  urgent                              yes
//	a heartbeat there                      ping    25 ms                       yes
type patience struct {
	class parsers.Class
	limit time.Duration // but for data and what is urgent, whose times are the schedule's
	asks  bool          // see Merger.Asks
}

// traits are what the patience of a segment depends on.
type traits struct {
	control bool          // it has SYN, FIN or RST
	icmp    bool          // it is of ICMP or ICMPv6
	tcp     bool          // it is of TCP: without payload it only acknowledges
	ack     seqnum.Value  // what it acknowledges, where it is of TCP
	covered int           // covered counts the segments that a bare ACK acknowledges and no frame has yet.
	old     bool          // it begins before the flow's next byte: a copy, or without payload a probe
	payload bool          // it has some
	message parsers.Class // that of its payload (mostUrgent)
}

// A pace is what a flow has sent lately, and when; a time of 0 is never. The Merger keeps
// it with the flow.
type pace struct {
	inFrame   uint16        // acknowledgements since the last frame; set to 0 by the Merger
	pinged    bool          // its last payload was a ping, and nothing was acknowledged since
	lone      bool          // no other ping is expected soon behind that
	last      seqnum.Value  // what its last segment without payload acknowledged; 0 for none
	acked     seqnum.Value  // what its last keepalive did, or what trails that
	messageAt time.Duration // its last message that only acknowledges
	ackAt     time.Duration // its last acknowledgement of either sort
	ackGap    time.Duration // from the one before to that
	ackLimit  time.Duration // how long that may wait, if longer than any thin flow's
	payloadAt time.Duration // its last payload that was no copy
	slack     time.Duration // where that was a keepalive: the delay that its sender cannot notice
	ping      [1]habit      // how soon its last ping was followed by another flow's
}

// Where other values were measured, it was as for the constants of the schedule.
const (
	// busyAcks is with how many acknowledgements since the last frame a flow is busy:
	// this one and the next ones are data. With 2 the capture of 200 publishers
	// with QoS 1 takes 19 % more bytes; 3 and 8 change 0.1 % in all.
	busyAcks = 4
	// fullAck is for how many bytes an acknowledgement is at least, where a receiver
	// acknowledges every second full-sized segment (RFC 9293 section 3.8.6.3). A
	// path carries segments of 1200 bytes and more. Without this a sender that fills
	// its window was measured to wait 25 ms in each round of its slow start. On the
	// captures neither half of it nor twice as much changes more than 0.1 %.
	fullAck = 2 * 1200
	// thinShare is the part of ackWait that the acknowledgements of any thin flow may wait:
	// 25 ms, less than hosts delay them. A sender with Nagle's algorithm (RFC 9293 section
	// 3.7.4) holds its next message back for as long.
	thinShare = 4
	// steadyShare is the part of a flow's interval that they may wait where the last two
	// intervals differ by no more than that: the next message is far off.
	steadyShare = 10
	// slackShare is the part of a flow's silence that its keepalive may be late, up to
	// maxSlack. MQTT grants a half (5.0 section 3.1.2.10), and clients wait 5 s and more
	// for the answer.
	slackShare = 20
	maxSlack   = 3 * time.Second
	// trailSlacks is for how many slacks behind a keepalive a segment can trail it: the ping,
	// its answer's acknowledgement and a copy of the answer wait one after the other.
	trailSlacks = 6
	// unnoticed is a pingWait for which no host sends a copy: its trail, and the 40 ms by
	// which a host delays an acknowledgement, are less than Linux's least retransmission
	// timeout, 200 ms.
	unnoticed = 100 * time.Millisecond
	// maxPong is how long the answer to a ping is at most, in bytes, inside WebSocket and TLS too.
	maxPong = 64
)

// classify returns how a segment may wait, and notes it in f, its flow's.
func (s *schedule) classify(now time.Duration, t traits, f *pace) patience {
	switch {
	case t.control, t.icmp:
		f.payloadAt, f.slack = now, 0
		return patience{class: parsers.ClassUrgent, asks: true}
	case t.payload:
		return s.message(now, t, f)
	case t.tcp:
		return s.bare(now, t, f)
	}
	return patience{class: parsers.ClassData, asks: true}
}

// message returns the patience of a segment with payload.
func (s *schedule) message(now time.Duration, t traits, f *pace) patience {
	switch t.message {
	case parsers.ClassPing, parsers.ClassPong, parsers.ClassHeartbeat, parsers.ClassEcho:
		return s.keepalive(now, t, f)
	}
	f.payloadAt, f.slack = now, 0
	if t.message == parsers.ClassData && !t.old {
		s.batch.add(now)
	}
	if t.message != parsers.ClassAck {
		return patience{class: t.message, asks: true}
	}
	// A publisher with one message under way at a time waits for each of these.
	often := f.messageAt != 0 && now-f.messageAt < s.ackWait
	f.messageAt = now
	p := s.acknowledgement(now, often, f)
	p.limit = min(p.limit, s.ackWait/2) // its own acknowledgement waits too, within one timeout
	// A request would cut the peer's next batch short, since the answer takes a frame.
	p.asks = p.class == parsers.ClassData && !s.batch.enabled()
	return p
}

// keepalive returns the patience of a ping, of its answer, or of a copy of either.
func (s *schedule) keepalive(now time.Duration, t traits, f *pace) patience {
	ping := t.message == parsers.ClassPing || t.message == parsers.ClassHeartbeat
	if !t.old {
		f.payloadAt, f.slack, f.acked, f.pinged = now, s.slack(now, f.payloadAt), t.ack, ping
		f.lone = false
		if ping && f.slack > 0 {
			gap, _ := s.keepalives.expect(now, s.pingWait, f.ping[:], 0)
			f.lone = gap > trail(s.pingWaitOf(f))
		}
	}
	ride := min(s.pingWait, s.ackWait/thinShare)
	switch {
	case t.message == parsers.ClassEcho && !t.old:
		return patience{class: parsers.ClassPong, limit: ride}
	case f.slack == 0 && t.message == parsers.ClassHeartbeat:
		return patience{class: parsers.ClassPing, limit: ride, asks: true}
	case f.slack == 0:
		return patience{class: parsers.ClassUrgent, asks: true}
	case ping:
		return patience{class: parsers.ClassPing, limit: s.pingWaitOf(f), asks: true}
	case t.old:
		return s.trailing(f)
	}
	return patience{class: parsers.ClassPong, limit: min(s.pingWait, s.window)}
}

// pingWaitOf returns the pingWait of a flow's last keepalive. One that is long enough for
// hosts to send copies pays only where these can ride with the next pings: else a lone ping
// takes five frames for three.
func (s *schedule) pingWaitOf(f *pace) time.Duration {
	if f.lone {
		return min(s.pingWait, f.slack, unnoticed)
	}
	return min(s.pingWait, f.slack)
}

// slack returns how late a keepalive may be whose flow has been silent since a time. It
// is 0 where that is less than a window: such a ping keeps nothing alive, it is a flush
// that its sender waits for.
func (s *schedule) slack(now, since time.Duration) time.Duration {
	slack := min((now-since)/slackShare, maxSlack)
	if since == 0 || s.pingWait == 0 || slack < s.window {
		return 0
	}
	return slack
}

// trailing returns the patience of what follows a keepalive and is awaited by nobody.
func (s *schedule) trailing(f *pace) patience {
	return patience{class: parsers.ClassPing, limit: trail(s.pingWaitOf(f))}
}

// trail returns how long that waits: it comes just when a frame of pings has gone, and is
// to go with the next such frame without cutting its wait short. That is twice as long,
// less what keeps the default unnoticed: 150 ms for 100, 1.95 s for 1.
func trail(pingWait time.Duration) time.Duration {
	return min(2*pingWait-min(pingWait, unnoticed)/2, maxSlack)
}

// bare returns the patience of a TCP segment without payload.
func (s *schedule) bare(now time.Duration, t traits, f *pace) patience {
	full := f.last != 0 && f.last.Add(fullAck).LessThanEq(t.ack)
	f.last = t.ack
	if slack := s.slack(now, max(f.payloadAt, f.ackAt)); t.old && slack > 0 {
		f.ackAt = now // TCP's own keepalive (RFC 9293 section 3.8.4)
		return patience{class: parsers.ClassPing, limit: min(s.pingWait, slack)}
	}
	if f.pinged && t.ack.InWindow(f.acked+1, maxPong) {
		f.acked, f.pinged = t.ack, false
	}
	if t.ack == f.acked && now-f.payloadAt < trailSlacks*f.slack {
		return s.trailing(f)
	}
	// A host answers the segments of one frame with one ACK. Each of them counts, because each
	// takes a place in the sender's congestion window, which may have as few as busyAcks.
	blocked := t.covered >= busyAcks && !s.batch.enabled()
	return s.acknowledgement(now, full || blocked, f)
}

// acknowledgement returns the patience of one. A flow that acknowledges often, or whole
// segments, is busy filling its window: its sender waits for these.
func (s *schedule) acknowledgement(now time.Duration, busy bool, f *pace) patience {
	switch gap := now - f.ackAt; {
	case f.ackAt == 0:
		f.ackAt = now
	case gap >= s.window: // else both are for one message: TCP's, and the protocol's
		f.ackLimit = 0
		if share := gap / steadyShare; s.metered || (gap-f.ackGap).Abs() <= share {
			f.ackLimit = min(share, s.ackWait)
		}
		f.ackAt, f.ackGap = now, gap
	}
	if f.inFrame++; busy || f.inFrame >= busyAcks {
		return patience{class: parsers.ClassData}
	}
	return patience{class: parsers.ClassAck, limit: max(f.ackLimit, s.ackWait/thinShare)}
}
