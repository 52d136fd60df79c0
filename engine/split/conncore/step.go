package conncore

import (
	"time"

	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
)

const (
	// ResetLinger is the least time between a host's last bytes and its reset. Some TCP stacks discard
	// unread bytes on a reset, and a window can bring the two closer together than they were sent.
	ResetLinger = 250 * time.Millisecond
	// ResetStallTimeout is how long the bytes before a reset may fail to move. A slow reader opens its
	// receive window in large steps.
	ResetStallTimeout = 2 * time.Minute
	// quietTime is how long Write must not have been blocked before the host counts as having no backlog.
	quietTime = 50 * time.Millisecond
)

// Actions are what the driver must do or know after a step.
type Actions struct {
	// WakeReader and WakeWriter are set if a Read or Write that would have blocked is worth repeating.
	WakeReader, WakeWriter bool
	// ResetHost is set if the host's connection must be reset.
	ResetHost bool
	// SendKeepalive is set if the host should be sent a TCP keepalive, although bytes are unacknowledged.
	SendKeepalive bool
	// Each of these is set once: when the first bytes have shown who the client is, when the client's end has
	// learnt the stream's outcome, and when Read and Write begin to fail.
	Identified, Answered, Aborted bool
	// HungUp is set once at the client's end, if the server accepts and then closes without answering the login.
	HungUp bool
	// Resent and Abandoned count the messages that the host has repeated, and the connections that it has closed,
	// while it waited for a reply. Both suggest that a window exceeds the host's timeout.
	Resent, Abandoned uint64
	// Deadline is when the next step is due without an event, or [stream.Never].
	Deadline time.Duration
}

// Step draws the conclusions from the events since the last step, and from the time. If [Conn.NeedsHostState]
// holds, the driver calls [Conn.HostReported] first.
func (c *Conn) Step(now time.Duration) Actions {
	c.actions.Deadline = stream.Never
	// Each part of a step can move the phase on, so the phase is tested again before the next part.
	if c.woken && c.phase != aborted {
		c.woken = false
		c.stepStream(now)
	}
	if c.phase == relaying {
		c.stepKeepalive(now)
		c.stepBeats(now)
		c.stepGoodbye(now)
	}
	if c.isEnding() {
		c.stepEnding(now)
	}
	// This also applies to a connection that the client has reset. Its bytes may still be on their way, and the
	// client's next connection must follow them.
	if c.hasClientClosed() {
		c.place.ClientClosed()
	}
	if c.phase != aborted {
		c.stepOrder(now)
		c.stepRetained(now)
		c.stepHost(now)
	}
	// An aborted connection must withdraw its demand for heartbeats, so this runs in every phase.
	c.mqtt.Recount(c.mqtt.Local() && c.phase != aborted)
	c.isTimerLate = false
	actions := c.actions
	c.actions = Actions{}
	return actions
}

// TimerIsLate records that the last deadline has passed, and that the driver's timer has yet to fire. The next
// step then leaves the keepalive to that timer, because the traffic that causes the step may make a ping needless.
func (c *Conn) TimerIsLate() { c.isTimerLate = true }

func (c *Conn) stepBy(at time.Duration) { c.actions.Deadline = min(c.actions.Deadline, at) }

// stepStream follows what has arrived from the peer.
func (c *Conn) stepStream(now time.Duration) {
	c.followPeerEnd(now)
	hintChanged := c.mqtt.takeHint()
	if hintChanged || c.hasUndelivered() || c.isAtEOF() {
		c.actions.WakeReader = true
	}
	if c.in.isBlocked() {
		c.actions.WakeWriter = true
	}
	if c.side == keepalive.Client {
		c.followServer(now)
	} else {
		c.followClient(now)
	}
	if c.stream.Err() != nil || c.out.peer == peerStopping {
		c.enter(now, resetting)
	}
}

// followPeerEnd decides whether the peer's FIN is its host's, when that FIN arrives.
func (c *Conn) followPeerEnd(now time.Duration) {
	switch {
	case c.out.peer != peerOpen || !c.stream.PeerClosed():
	case c.link.MayBeClosingAll(now) && c.wouldMisreadStop():
		c.out.peer = peerStopping
	default:
		c.out.peer = peerEnded
		c.out.peerEndedAt = now
	}
}

// wouldMisreadStop reports whether the FIN of a peer that stops would tell the host something false. A client whose
// goodbye has not crossed yet would take it for proof of delivery.
func (c *Conn) wouldMisreadStop() bool {
	return c.side == keepalive.Client && c.mqtt.Left() && c.stream.Unacknowledged() > 0
}

// A server is what the client's end has noted about the other host. A restart saves its number.
type server uint8

const (
	serverUnknown server = iota
	serverAnswered
	serverClosed
)

// followServer decides at the client's end whether the server is to be trusted.
func (c *Conn) followServer(now time.Duration) {
	address := c.stream.Key().Remote
	outcome := c.stream.Outcome()
	if c.server == serverUnknown && outcome != stream.Pending {
		c.server = serverAnswered
		c.actions.Answered = true
		c.actions.WakeReader = true
		if outcome == stream.Connected {
			c.link.Servers.Trust(address)
		} else {
			c.link.Servers.Distrust(address)
		}
	}
	if c.server != serverClosed && c.stream.PeerClosed() {
		c.server = serverClosed
		if c.isCloseUnprompted(now) {
			c.link.Servers.Distrust(address)
			c.actions.HungUp = outcome == stream.Connected && c.isLoginUnanswered()
		}
	}
}

// isLoginUnanswered reports whether a server that has closed sent nothing in reply to a CONNECT, or reset the
// connection before the client could send one. In other protocols, a server may never need to reply.
func (c *Conn) isLoginUnanswered() bool {
	if c.host.given > 0 || c.hasUndelivered() {
		return false
	}
	return c.mqtt.IsMQTT() || (!c.mqtt.Identified() && c.stream.Err() != nil)
}

// isCloseUnprompted reports whether the server's close suggests that it has stopped. It does not if
// the client has left first, or has been replaced by its own next connection.
func (c *Conn) isCloseUnprompted(now time.Duration) bool {
	switch {
	case c.phase >= stopping, c.in.state != inputOpen, c.mqtt.Left(), c.place.IsSuperseded():
		return false
	case c.mqtt.IsMQTT(), c.stream.Err() != nil:
		return true
	}
	return now-c.in.sentAt > c.link.ReplyTime() // Other protocols may have said goodbye in their last bytes.
}

// followClient identifies the client at the server's end. It drops an attempt that the client has reset or
// repeated, if that is only a CONNECT which the broker has not seen. The broker would publish its will for nothing.
func (c *Conn) followClient(now time.Duration) {
	data, _ := c.stream.Peek()
	if !c.mqtt.Identified() && len(data) > c.out.followed {
		c.out.followed += c.mqtt.Conn.ToHost(now, data[c.out.followed:])
	}
	c.identify(now)
	onlyConnect := c.mqtt.OnlyConnect() && len(data) > 0 && len(data) == c.out.followed
	isAbandoned := c.stream.PeerClosed() && (c.place.IsSuperseded() || c.stream.Err() != nil)
	if c.host.given == 0 && onlyConnect && isAbandoned {
		c.stream.Reset(now, c.link.policy().Prompt())
		c.out.followed = 0
	}
}

// identify gives the connection its place, as soon as its first bytes show who the client is.
func (c *Conn) identify(now time.Duration) {
	if c.mqtt.Identified() && !c.place.IsIdentified() {
		c.place.Identify(now, c.mqtt.ClientID(), c.mqtt.IsMQTT())
		c.place.Advance(now, c.link.RTT)
		c.actions.Identified = true
	}
}

func (c *Conn) stepKeepalive(now time.Duration) {
	if c.stream.PeerClosed() {
		c.mqtt.Enforce()
	}
	if !c.isTimerLate && now >= c.mqtt.deadline(now) {
		// A client that has closed its side cannot ping, and may still be waiting for the broker's last bytes.
		hasClosed := c.side == keepalive.Client && c.in.state == inputEnded
		if c.in.isHeldUp() || hasClosed {
			c.mqtt.Excuse(now)
		}
		c.actions.WakeReader = true
		hasExpired := c.mqtt.tick(now)
		if hasExpired {
			c.link.Counts.Expired++
			c.shutDown(now)
			c.enter(now, expired)
			return
		}
	}
	c.stepBy(c.mqtt.deadline(now))
}

func (c *Conn) stepBeats(now time.Duration) {
	deadline, mayInsert := c.beats.Step(now)
	if mayInsert {
		c.actions.WakeReader = true
	}
	c.stepBy(deadline)
}

// stepGoodbye ends the wait of a client's FIN if the broker does not close in reply to the DISCONNECT. Such a broker
// leaves the first close to the client, which may be waiting for the second.
func (c *Conn) stepGoodbye(now time.Duration) {
	awaitsClose := c.side == keepalive.Client && c.mqtt.Left() && c.in.state == inputEnded && !c.stream.PeerClosed()
	switch at := c.in.sentAt + c.link.ReplyTime(); {
	case !awaitsClose:
	case now < at:
		c.stepBy(at)
	default:
		c.stream.HastenClose(now, c.link.policy().Prompt())
	}
}

// stepEnding resets the host once the bytes before the reset have arrived, or have stopped moving.
func (c *Conn) stepEnding(now time.Duration) {
	if c.phase == relaying && c.stream.Unacknowledged() > 0 {
		c.stall = stall{} // The link is slow or down, which is not the fault of the other host.
		return
	}
	movedAt := now - c.stall.lasted(now, c.Progress())
	at := movedAt + ResetStallTimeout
	// A host that has closed soon forgets the connection, and resets the gateway's TCP keepalive. Without the
	// gateways, the other host would not notice that until it sent something.
	isUnnoticed := c.phase == resetting && c.isComplete() && !c.in.isCutOff
	if isUnnoticed && !c.host.Ended {
		at = stream.Never
	}
	switch {
	case c.isDisplaced && c.awaitsTurn():
		c.stall = stall{} // The host has had no chance to take bytes.
	case c.isDisplaced:
		at = movedAt + PredecessorTimeout
	}
	isHopeless := c.out.state == outputBroken || c.phase == expired
	if c.phase != relaying && (isHopeless || c.HostHasAll()) {
		at = min(at, c.lingerEnd())
	}
	if now < at {
		c.stepBy(at)
		return
	}
	c.enter(now, aborted)
	c.actions.ResetHost = true
}

// lingerEnd returns the earliest time for the host's reset. After a shutdown, the host gets a moment
// to close its side instead.
func (c *Conn) lingerEnd() time.Duration {
	switch {
	case c.phase >= stopping:
		return max(c.endedAt, c.host.givenAt) + ResetLinger
	case c.isComplete(): // The FIN goes first, even if the reset has arrived with it.
		return max(c.out.peerEndedAt, c.host.givenAt) + ResetLinger
	case c.host.given == 0:
		return c.endedAt
	}
	return c.host.givenAt + ResetLinger
}

// stepOrder follows the predecessor, and reports to the successors.
func (c *Conn) stepOrder(now time.Duration) {
	if now >= c.place.Deadline(c.link.RTT) {
		c.place.Advance(now, c.link.RTT)
		c.actions.WakeReader = true
		c.actions.WakeWriter = true
	}
	c.stepBy(c.place.Deadline(c.link.RTT))
	status := placeStatus{Progress: c.Progress()}
	if c.side == keepalive.Client {
		status.State = c.orderAtClient(now)
	} else {
		status.State = c.orderAtServer(now)
	}
	c.place.Report(now, status)
	if quietAt := c.in.unblockedAt + quietTime; c.place.IsAwaited() && now < quietAt {
		c.stepBy(quietAt)
	}
}

// orderAtClient is placeClear once the stream has everything that the client has sent.
func (c *Conn) orderAtClient(now time.Duration) placeState {
	isQuiet := !c.in.isHeldUp() && (c.in.unblockedAt == 0 || now >= c.in.unblockedAt+quietTime)
	switch {
	case c.in.state == inputEnded, c.in.state == inputOpen && isQuiet:
		return placeClear
	case c.stream.Unacknowledged() > 0:
		return placeAwaitsNetwork
	}
	return placeAwaitsHost
}

// orderAtServer is placeClear once a successor can no longer overtake anything at the server. A broker shows by its
// own close that it has read a closed connection. Other servers need not close.
func (c *Conn) orderAtServer(now time.Duration) placeState {
	owesReaction := c.place.HasID() && (!c.mqtt.Local() || c.stream.PeerClosed())
	isLost := c.place.IsAwaited() && c.host.isUnheard(now) // Otherwise the reading may be old.
	switch {
	case c.in.state == inputEnded, c.phase == expired, isLost, c.HostHasAll() && !owesReaction:
		return placeClear
	case c.stream.Outcome() == stream.Pending:
		return placeAwaitsNetwork
	}
	return placeAwaitsHost
}

// stepHost plans the next reading of the host's connection.
func (c *Conn) stepHost(now time.Duration) {
	if c.AwaitsHost() && c.host.delivery != acknowledged {
		c.host.checkBy(now + UnheardTime)
	}
	c.stepBy(c.host.checkAt)
}
