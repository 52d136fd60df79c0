package conncore

import (
	"time"

	"sheaf/engine/split/beat"
	"sheaf/engine/split/estimate"
	"sheaf/engine/split/hold"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/retained"
	"sheaf/engine/split/stream"
)

// answerTime is how long a host may take for a prompt reply.
const answerTime = 500 * time.Millisecond

// Settings are the choices that can change while connections are open.
type Settings struct {
	Policy *hold.Policy
	// FollowClients replaces the heartbeats by a probe at each ping while all clients ping rarely.
	FollowClients bool
}

// A Link is what the connections to one peer share.
type Link struct {
	// The driver sets these fields.
	Session   *stream.Session
	Settings  func() Settings // Settings returns the current ones.
	Agreed    bool            // Agreed is set while both gateways use split mode.
	Heartbeat time.Duration
	RTT       time.Duration
	Drains    int // Drains counts the drains in progress, during which nothing waits for a window.
	// IsListener is set if the peer has opened the tunnel, and may therefore be behind a NAT.
	IsListener bool
	// Parked has the peer's new streams that have no Conn, because they wait for the gateway's next process. Save takes
	// them along, and Restore returns them here.
	Parked []*stream.Stream

	// The connections keep these fields up to date.
	Clients         ClientTable
	Servers         ServerTable
	HeartbeatDemand keepalive.HeartbeatDemand
	Tally           estimate.Tally
	Counts          Counts
	repeats         hold.Repeats
	found           hold.RetainedList
	retained        retained.Log[*Conn]       // retained has the messages that a broker at this end is not known to have read.
	beatDemand      keepalive.HeartbeatDemand // beatDemand is like HeartbeatDemand for the connections with a [Repeater] at work.
	askedAt         time.Duration             // askedAt is when a Repeater last made a message ask for an acknowledgement.
	beatLoad        beat.Load
	isProbed        bool // isProbed is set while the ping of some connection waits for the peer to be heard.
}

// Counts are the totals of a link's connections.
type Counts struct {
	PingsAnswered, PingsSent uint64
	// PingsAssumed is a lower bound of the peer's PingsAnswered (assumed.go).
	PingsAssumed uint64
	// Crossed counts the keepalives of both ends' hosts that have crossed the link, by reason.
	Crossed   [beat.Reasons]uint64
	Expired   uint64 // Expired counts the hosts that were silent for longer than their keepalive allows.
	Delivered uint64 // Delivered counts the peer's bytes that hosts have been given.
}

// Heard is [stream.Session.Heard]. If it reports true, the driver must call [Conn.Revive] on all connections.
func (l *Link) Heard(now time.Duration, frames uint64, rtt time.Duration) (revives bool) {
	revives = l.isProbed || !l.isAlive(now)
	l.RTT = rtt
	l.isProbed = false
	l.Session.Heard(now, frames, rtt)
	return revives
}

// probe asks the peer for an immediate answer, unless one is outstanding.
func (l *Link) probe(now time.Duration) {
	l.isProbed = true
	if !l.Session.Flushing() {
		l.Session.Flush(now)
	}
}

// StandInForKeepalive is called for a TCP keepalive of a client that has no other keepalive. The gateway has answered it,
// so that client cannot notice a dead link. The gateway therefore probes the peer at the first such keepalive after a
// heartbeat of silence, and at the latest when the peer stops counting as alive. A listener does not, because only the
// initiator can repair the tunnel or fall back.
func (l *Link) StandInForKeepalive(now time.Duration) {
	if l.IsListener || l.HeartbeatInterval() != 0 {
		return
	}
	heardAt := l.Session.LastHeard()
	by := l.aliveUntil()
	if now >= heardAt+keepalive.Heartbeat(keepalive.Client, l.Heartbeat) {
		by = now
	}
	l.Session.Probe(by, heardAt)
}

// isAlive reports whether the heartbeat shows that the peer is alive.
func (l *Link) isAlive(now time.Duration) bool {
	return l.Agreed && now < l.aliveUntil()
}

func (l *Link) aliveUntil() time.Duration { return l.Session.LastHeard() + l.aliveTime() }

// aliveTime returns how long the peer counts as alive after each of its frames.
func (l *Link) aliveTime() time.Duration { return l.Heartbeat * 3 / 2 }

// MayBeClosingAll reports whether a FIN or a reset that arrives now may be that of a peer which stops. Such a peer
// flushes a round trip before its FINs, and again after the last one. At other times, flushes are rare.
func (l *Link) MayBeClosingAll(now time.Duration) bool {
	flushedAt := l.Session.Arrivals().FlushedAt
	return flushedAt != 0 && now <= flushedAt+l.ReplyTime()
}

// HeartbeatInterval returns how long the peer may be silent before it is asked, or 0 for no limit.
func (l *Link) HeartbeatInterval() time.Duration {
	pings, beats := l.pingHeartbeat(), l.beatDemand.Interval(l.Heartbeat, false)
	if pings == 0 || beats == 0 {
		return max(pings, beats)
	}
	return min(pings, beats)
}

// LocalKeepalives returns the number of connections whose keepalives stay off the link.
func (l *Link) LocalKeepalives() int { return l.HeartbeatDemand.Local() + l.beatDemand.Local() }

// HasLocalBeats reports whether any of those connections has another protocol than MQTT over TCP.
func (l *Link) HasLocalBeats() bool { return l.beatDemand.Local() > 0 }

// pingHeartbeat is HeartbeatInterval for the connections with MQTT over TCP alone.
func (l *Link) pingHeartbeat() time.Duration {
	return l.HeartbeatDemand.Interval(l.Heartbeat, l.Settings().FollowClients)
}

// ReplyTime returns how long a prompt reply of a host behind the peer may take.
func (l *Link) ReplyTime() time.Duration { return answerTime + 2*l.RTT }

func (l *Link) policy() *hold.Policy { return l.Settings().Policy }
