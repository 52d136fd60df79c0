package conncore

import (
	"time"

	"sheaf/engine/split/beat"
	"sheaf/engine/split/estimate"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/tunnel"
)

// probeTime plus two reply times is how long a gateway goes on repeating beats while its probe is unanswered.
const probeTime = time.Second

// offerWait is how long the offer to repeat a host's pongs waits for a frame that is sent anyway.
const offerWait = 10 * time.Second

// A BeatStream is what a [Repeater] needs of a [stream.Stream]. Replay has its own, for connections that a capture shows
// only while they are idle.
type BeatStream interface {
	Hint() uint16
	SetHint(hint uint16)
	Hasten(now time.Duration, d stream.Delivery)
	PeerClosed() bool
	Written() int64
	Acknowledged() int64
	Unsent() int
}

// A Repeater connects a connection's beats to the link, as a [Pinger] does for MQTT over TCP. Only one of the two ever
// follows a connection, so they share the stream's hint.
//
// A [Conn] has one. Replay's model of split mode uses it without a Conn.
type Repeater struct {
	conn   *beat.Conn // conn is nil once the connection is known to have no further beats.
	link   *Link
	stream BeatStream
	side   keepalive.Host

	isStopped bool                // isStopped is set once the gateway may not speak for the other host any more.
	hasClosed bool                // hasClosed is set by the host's close, after which the peer needs no hints.
	demand    keepalive.PingState // demand is the connection's part in Link.beatDemand.
	hint      uint16              // hint is the last one that this end has set.
	wait      time.Duration       // wait is how long the host's last beat that crossed could wait for its frame.
	isNeeded  bool                // isNeeded is that of the last result of FromHost.
	givenAt   time.Duration       // givenAt is when the host last got bytes from the link.
	traffic   keepalive.Traffic
	doubtAt   time.Duration // doubtAt is when the beats began to depend on the answer to a probe, or 0.
	cut       int64         // cut is the offset at which the host's bytes have last filled the stream.

	peerHint uint16 // peerHint is the last one that conn has got.
	crossed  uint64 // crossed counts the beats of both hosts that have crossed the link.
	assumed  assumedPings
}

// NewRepeater returns the Repeater of a stream whose host at this end is side.
func NewRepeater(now time.Duration, link *Link, s BeatStream, side keepalive.Host) *Repeater {
	r := &Repeater{link: link, stream: s, side: side}
	r.conn = beat.New(now, side == keepalive.Client, r, &link.beatLoad)
	return r
}

// Conn returns what follows the connection's beats, or nil once there can be no further ones.
func (r *Repeater) Conn() *beat.Conn { return r.conn }

// IsActive reports whether either gateway repeats beats.
func (r *Repeater) IsActive() bool { return r.conn != nil && r.conn.IsActive() }

// HostBeats is [beat.Conn.HostBeats].
func (r *Repeater) HostBeats() bool { return r.conn != nil && r.conn.HostBeats() }

// messages is [beat.Conn.Messages].
func (r *Repeater) messages() uint64 {
	if r.conn == nil {
		return 0
	}
	return r.conn.Messages()
}

// isCompressed is [beat.Conn.IsCompressed].
func (r *Repeater) isCompressed() bool { return r.conn != nil && r.conn.IsCompressed() }

// Heartbeat implements [beat.Gateway].
func (r *Repeater) Heartbeat() time.Duration {
	switch l := r.link; {
	case r.stream.PeerClosed():
		return 0
	case l.pingHeartbeat() != 0:
		return beat.Never
	default:
		return l.Heartbeat
	}
}

// Vouches implements [beat.Gateway].
func (r *Repeater) Vouches(now, interval time.Duration) bool {
	return r.mayStandIn(now) && r.doubtAt == 0 && !r.link.awaitsProbe(r.doubt(now, interval)) && !r.isCut()
}

// Crossed implements [beat.Gateway].
func (r *Repeater) Crossed(why beat.Reason) {
	r.link.Counts.Crossed[why]++
	r.crossed++
}

// noteCut records that a write has filled the stream, which then sends its bytes even if they end inside a message.
func (r *Repeater) noteCut() { r.cut = r.stream.Written() }

// isCut reports whether the rest of such a write still waits. The other gateway cannot repeat a beat inside a message,
// so the host's next beat must cross and take the rest along.
func (r *Repeater) isCut() bool {
	unsent := int64(r.stream.Unsent())
	return unsent > 0 && r.stream.Written()-unsent <= r.cut
}

func (r *Repeater) mayStandIn(now time.Duration) bool {
	return !r.isStopped && !r.stream.PeerClosed() && r.link.isAlive(now)
}

// doubt takes the interval between beats. A message asks for an acknowledgement within that time, so the doubt
// begins a reply time later. The result of Traffic is for three quarters of its argument.
func (r *Repeater) doubt(now, interval time.Duration) keepalive.Doubt {
	timeout := interval + r.link.ReplyTime()
	return r.traffic.Doubt(now, timeout*4/3, r.link.Session.LastHeard(), r.stream.Acknowledged())
}

// MaxWait returns how long the host's next bytes may wait for a frame, or [stream.Never]. It is called before FromHost.
func (r *Repeater) MaxWait() time.Duration {
	if r.conn == nil || r.stream.Unsent() > 0 {
		return stream.Never
	}
	return r.conn.MaxWait()
}

// FromHost is [beat.Conn.FromHost]. If bytes must cross, the caller calls Sending next.
func (r *Repeater) FromHost(now time.Duration, b []byte) beat.Result {
	if r.conn == nil {
		return beat.Result{Cross: b}
	}

	result := r.conn.FromHost(now, b)
	if result.Outcome == beat.Taken {
		r.link.Counts.PingsAnswered++
		r.link.beatLoad.Add(now, r.wait)
	}
	r.isNeeded = result.IsNeeded
	r.sendHint()
	return result
}

// Sending records that so many of the host's bytes, with the outcome that FromHost has given them, are about to enter
// the stream. It returns their delivery.
func (r *Repeater) Sending(now time.Duration, bytes int, d stream.Delivery, outcome beat.Outcome) stream.Delivery {
	switch {
	case r.conn == nil:
	case outcome == beat.Crosses:
		r.wait = d.Wait
		if !r.isNeeded {
			r.link.beatLoad.Add(now, d.Wait)
		}
	// The host that awaits a reply notices its loss. But package hold takes all bytes that it cannot read for a reply,
	// so they count as a message unless something has just come before them.
	case d.Kind != stream.Reply, now-r.givenAt > answerTime:
		r.traffic.Sent(now, d.Wait, r.stream.Written()+int64(bytes), r.stream.Acknowledged())
		// Unacknowledged messages would soon put the link in doubt. Asking now takes one packet, and a probe takes two.
		if now-max(r.link.Session.LastHeard(), r.link.askedAt) >= r.conn.Interval() {
			r.link.askedAt = now
			d.Kind = stream.Request
		}
	}
	return d
}

// Excuse is [beat.Conn.Excuse].
func (r *Repeater) Excuse(now time.Duration) {
	if r.conn != nil {
		r.conn.Excuse(now)
	}
}

// HasDueBeat is [beat.Conn.HasDueBeat].
func (r *Repeater) HasDueBeat() bool { return r.conn != nil && r.conn.HasDueBeat() }

// Release is [beat.Conn.Release].
func (r *Repeater) Release() []byte {
	r.hasClosed = true
	if r.conn == nil {
		return nil
	}
	return r.conn.Release()
}

// Insert is [beat.Conn.Insert]. A probe does not hold up the beats at once, because the host would see a gap.
func (r *Repeater) Insert(now time.Duration, b []byte) int {
	if r.conn == nil {
		return 0
	}

	isUnanswered := r.doubtAt != 0 && now >= r.doubtAt+probeTime+2*r.link.ReplyTime()
	n, isBeat := r.conn.Insert(now, b, r.mayStandIn(now) && !isUnanswered)
	if !isBeat {
		return n
	}

	r.link.Counts.PingsSent++
	r.countAssumed()
	r.verifyLink(now)
	return n
}

// countAssumed counts the beats that the peer has taken.
func (r *Repeater) countAssumed() {
	interval := r.conn.Interval()
	if interval == beat.Never {
		return
	}
	// A pace is rounded, so the host's interval can be somewhat longer. A host may also skip a beat after a message.
	r.assumed.update(r.link, interval+interval/8, 2*r.conn.Messages()+r.crossed)
}

// verifyLink probes the peer if the link is in doubt.
func (r *Repeater) verifyLink(now time.Duration) {
	doubt := r.doubt(now, r.conn.Interval())
	if doubt == keepalive.NoDoubt || r.doubtAt != 0 {
		return
	}

	r.link.probe(now)
	if r.link.awaitsProbe(doubt) {
		r.doubtAt = now
	}
}

// ToHost is [beat.Conn.ToHost].
func (r *Repeater) ToHost(now time.Duration, b []byte) int {
	if r.conn == nil {
		return len(b)
	}

	r.givenAt = now
	before := r.conn.Messages()
	n := r.conn.ToHost(now, b)
	// A keepalive that has crossed is no reason to expect another.
	if r.conn.IsActive() && r.conn.Messages() != before {
		r.traffic.Arrived(now)
	}
	return n
}

// Revive ends the doubt about the link. It must be called when [Link.Heard] reports true.
func (r *Repeater) Revive() { r.doubtAt = 0 }

// Stop ends the repeating for good, because the connection is being reset or closed.
func (r *Repeater) Stop() {
	r.isStopped = true
	r.link.beatDemand.Update(r.side, &r.demand, keepalive.PingState{})
}

// Step follows the peer's hint and runs the timers. It returns when it must be called again without an event, and
// reports whether Insert may have something new.
func (r *Repeater) Step(now time.Duration) (deadline time.Duration, mayInsert bool) {
	if r.conn != nil && r.conn.IsDone() {
		r.conn = nil
	}
	deadline = stream.Never
	if r.conn != nil && !r.isStopped {
		r.takeHint(now)
		mayInsert = now >= r.conn.Deadline()
		isUrgent := mayInsert && r.conn.Tick(now)
		before := r.hint
		r.sendHint()
		switch {
		case r.hasClosed:
		case isUrgent:
			r.stream.Hasten(now, r.link.policy().Prompt())
		case r.hint != before && r.conn.OffersPongs(): // No answer takes that offer along.
			r.stream.Hasten(now, stream.Delivery{Wait: offerWait})
		}
		deadline = r.conn.Deadline()
	}

	r.link.beatDemand.Update(r.side, &r.demand, keepalive.PingState{Local: r.IsActive() && !r.isStopped})
	return deadline, mayInsert
}

// takeHint applies the peer's hint.
func (r *Repeater) takeHint(now time.Duration) {
	if hint := r.stream.Hint(); hint != r.peerHint {
		r.peerHint = hint
		r.assumed.restart()
	}
	r.conn.SetHint(now, r.peerHint)
}

// sendHint passes a changed hint to the peer, with the next frame.
func (r *Repeater) sendHint() {
	if hint := r.conn.Hint(); hint != r.hint {
		r.hint = hint
		r.stream.SetHint(hint)
	}
}

// assume brings the meter's guess about the beats that stay off the link up to date.
func (r *Repeater) assume(now time.Duration, meter *estimate.Conn) {
	if r.IsActive() {
		sent, received := r.conn.Pulses()
		meter.AssumeBeats(now, tunnel.Sent, sent)
		meter.AssumeBeats(now, tunnel.Received, received)
	}
}
