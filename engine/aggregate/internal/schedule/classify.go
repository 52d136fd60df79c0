package schedule

import (
	"math/bits"
	"time"

	"sheaf/parsers"
)

// A rule says how one packet may wait. The table in doc.go lists the cases.
type rule struct {
	class parsers.Class
	// limit is the longest wait. Messages and most urgent packets have none, because theirs depends on the frame.
	limit    time.Duration
	needsAck bool // See [Scheduler.NeedsAck].
}

const (
	// busyAcks is the number of acknowledgements in one frame at which a flow counts as busy. With 2,
	// the capture of 200 publishers at QoS 1 takes 19 % more bytes. 3 and 8 change the total by 0.1 %.
	busyAcks = 4
	// fullAck is the least that an ACK covers if the receiver acknowledges every second full-sized
	// segment (RFC 9293 section 3.8.6.3). Without this rule, a bulk sender waited 25 ms in each round
	// of its slow start. Halving or doubling it changes the captures by at most 0.1 %.
	fullAck = 2 * 1200
	// thinDivisor gives the acknowledgements of a flow that is not busy a quarter of AckWait. At 25 ms,
	// that is less than a host's delayed ACK. A sender that uses Nagle's algorithm (RFC 9293 section
	// 3.7.4) holds its next message for as long.
	thinDivisor = 4
	// steadyDivisor lets acknowledgements wait a tenth of the flow's interval, if its last two
	// intervals differ by no more than that. The next message is then far off.
	steadyDivisor = 10
	// slackDivisor lets a keepalive be late by a twentieth of the time that its flow was idle, up to
	// maxSlack. MQTT allows a half (5.0 section 3.1.2.10), and clients wait at least 5 s for the response.
	slackDivisor = 20
	maxSlack     = 3 * time.Second
	// followUpSlacks is how long after a keepalive, in units of its slack, an ACK can still belong to
	// it. The ping, the response's ACK and a retransmitted response are delayed one after the other.
	followUpSlacks = 6
	// safePingWait causes no retransmission. The wait of the follow-up ACK plus a host's delayed ACK
	// of 40 ms stays below Linux's minimum retransmission timeout of 200 ms.
	safePingWait = 100 * time.Millisecond
	// maxPong is the largest ping response in bytes, including WebSocket and TLS framing.
	maxPong = 64
)

// classify returns the rule for a packet and updates its flow. old is the result of [Flow.advance].
func (s *Scheduler) classify(now time.Duration, p *Packet, f *Flow, old bool) rule {
	switch {
	case p.ICMP, p.Flags&(parsers.FlagSYN|parsers.FlagFIN|parsers.FlagRST) != 0:
		f.payloadAt = now
		f.slack = 0
		return rule{class: parsers.ClassUrgent, needsAck: true}
	case p.Len > 0:
		return s.message(now, p, f, old)
	case p.TCP:
		return s.pureAck(now, p, f, old)
	}
	return rule{class: parsers.ClassData, needsAck: true}
}

// mostUrgent returns the class that applies to a whole payload. A ping or its response among other
// messages is a flush that the sender waits for, so it is urgent.
func (s Classes) mostUrgent() parsers.Class {
	const awaited = 1<<parsers.ClassUrgent | 1<<parsers.ClassPing | 1<<parsers.ClassPong
	switch {
	case bits.OnesCount8(uint8(s)) == 1:
		return parsers.Class(bits.TrailingZeros8(uint8(s)))
	case s&awaited != 0:
		return parsers.ClassUrgent
	case s&(1<<parsers.ClassData) != 0:
		return parsers.ClassData
	}
	return parsers.ClassAck
}

// message returns the rule for a packet with payload.
func (s *Scheduler) message(now time.Duration, p *Packet, f *Flow, old bool) rule {
	class := p.Classes.mostUrgent()
	switch class {
	case parsers.ClassPing, parsers.ClassPong, parsers.ClassHeartbeat, parsers.ClassEcho:
		return s.keepalive(now, p, f, old)
	}
	f.payloadAt = now
	f.slack = 0
	if class == parsers.ClassData && !old {
		s.batch.add(now)
	}
	// The server cannot answer before it has the rest, and a secret is shortened only if one frame has all of it.
	if class == parsers.ClassUrgent && p.EndsInSecret && s.cfg.Window > 0 {
		return rule{class: class, limit: burstWindow, needsAck: true}
	}
	if class != parsers.ClassAck {
		return rule{class: class, needsAck: true}
	}
	// A publisher with one message in flight waits for each of these.
	frequent := f.ackMessageAt != 0 && now-f.ackMessageAt < s.cfg.AckWait
	f.ackMessageAt = now
	r := s.acknowledgement(now, frequent, f)
	// This message's own ACK will wait too, and both must fit in one retransmission timeout.
	r.limit = min(r.limit, s.cfg.AckWait/2)
	// The peer needs a frame to acknowledge ours, which would cut its next batch short.
	r.needsAck = r.class == parsers.ClassData && !s.batch.enabled()
	return r
}

// keepalive returns the rule for a ping, its response, or a retransmission of either.
func (s *Scheduler) keepalive(now time.Duration, p *Packet, f *Flow, old bool) rule {
	class := p.Classes.mostUrgent()
	ping := class == parsers.ClassPing || class == parsers.ClassHeartbeat
	if !old {
		f.slack = s.slack(now, f.payloadAt)
		f.payloadAt = now
		f.keepaliveAck = p.Ack
		f.pinged = ping
		f.lonePing = false
		if ping && f.slack > 0 {
			gap, _ := s.pingGaps.observe(now, s.cfg.PingWait, f.pingGap[:], 0)
			f.lonePing = gap > followUpWait(s.pingWait(f))
		}
	}
	short := min(s.cfg.PingWait, s.cfg.AckWait/thinDivisor)
	switch {
	case class == parsers.ClassEcho && !old:
		return rule{class: parsers.ClassPong, limit: short}
	case f.slack == 0 && class == parsers.ClassHeartbeat:
		return rule{class: parsers.ClassPing, limit: short, needsAck: true}
	case f.slack == 0:
		return rule{class: parsers.ClassUrgent, needsAck: true}
	case ping:
		return rule{class: parsers.ClassPing, limit: s.pingWait(f), needsAck: true}
	case old:
		return s.followUp(f)
	}
	return rule{class: parsers.ClassPong, limit: min(s.cfg.PingWait, s.cfg.Window)}
}

// pingWait returns how long a flow's last keepalive may wait. A wait that makes hosts retransmit
// pays only if the retransmissions can share frames with other pings. A lone ping would take five
// frames instead of three.
func (s *Scheduler) pingWait(f *Flow) time.Duration {
	if f.lonePing {
		return min(s.cfg.PingWait, f.slack, safePingWait)
	}
	return min(s.cfg.PingWait, f.slack)
}

// slack returns how late a keepalive may be if its flow has been idle since a given time. It returns
// zero if that is less than a window, because such a ping is a flush that its sender waits for.
func (s *Scheduler) slack(now, since time.Duration) time.Duration {
	slack := min((now-since)/slackDivisor, maxSlack)
	if since == 0 || s.cfg.PingWait == 0 || slack < s.cfg.Window {
		return 0
	}
	return slack
}

// followUp returns the rule for the ACKs and retransmitted responses that follow a keepalive.
// No application waits for them.
func (s *Scheduler) followUp(f *Flow) rule {
	return rule{class: parsers.ClassPing, limit: followUpWait(s.pingWait(f))}
}

// followUpWait returns how long such a packet may wait. It arrives just after one frame of pings and
// should go with the next, without ending that frame early. It therefore waits for almost two ping
// waits: 150 ms for 100 ms, which causes no retransmission, and 1.95 s for 1 s.
func followUpWait(pingWait time.Duration) time.Duration {
	return min(2*pingWait-min(pingWait, safePingWait)/2, maxSlack)
}

// pureAck returns the rule for a TCP segment without payload.
func (s *Scheduler) pureAck(now time.Duration, p *Packet, f *Flow, old bool) rule {
	full := f.lastAck != 0 && f.lastAck.Add(fullAck).LessThanEq(p.Ack)
	f.lastAck = p.Ack
	if slack := s.slack(now, max(f.payloadAt, f.ackAt)); old && slack > 0 {
		f.ackAt = now // This is TCP's own keepalive (RFC 9293 section 3.8.4).
		return rule{class: parsers.ClassPing, limit: min(s.cfg.PingWait, slack)}
	}
	if f.pinged && p.Ack.InWindow(f.keepaliveAck+1, maxPong) {
		f.keepaliveAck = p.Ack
		f.pinged = false
	}
	if p.Ack == f.keepaliveAck && now-f.payloadAt < followUpSlacks*f.slack {
		return s.followUp(f)
	}
	// A host answers the segments of one frame with one ACK. Each of them counts, because each
	// takes a place in the sender's congestion window, which may have as few as busyAcks.
	blocked := p.Covered >= busyAcks && !s.batch.enabled()
	return s.acknowledgement(now, full || blocked, f)
}

// acknowledgement returns the rule for a pure ACK or a message such as PUBACK. The sender of a
// busy flow is probably waiting for it, so it is then treated like a message.
func (s *Scheduler) acknowledgement(now time.Duration, busy bool, f *Flow) rule {
	switch gap := now - f.ackAt; {
	case f.ackAt == 0:
		f.ackAt = now
	case gap >= s.cfg.Window: // A shorter gap lies between the ACK and the PUBACK of one message.
		f.ackLimit = 0
		if share := gap / steadyDivisor; s.cfg.Metered || (gap-f.ackGap).Abs() <= share {
			f.ackLimit = min(share, s.cfg.AckWait)
		}
		f.ackAt = now
		f.ackGap = gap
	}
	f.acks++
	if busy || f.acks >= busyAcks {
		return rule{class: parsers.ClassData}
	}
	return rule{class: parsers.ClassAck, limit: max(f.ackLimit, s.cfg.AckWait/thinDivisor)}
}
