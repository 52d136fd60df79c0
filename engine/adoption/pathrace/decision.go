package pathrace

import (
	"errors"
	"time"

	"sheaf/internal/base/system"
	"sheaf/netstack"
)

// This file ends a connection's race, and reports the result to the server's history.

// finish carries out the race's decision.
func (c *conn) finish(now time.Duration, a action, conditions conditions) {
	switch a {
	case useTunnel:
		if c.race.isMuteAndClosed() && c.race.direct.isClosed {
			c.server.noteMuteIgnored()
		}
		c.detachGuess(now, conditions)
		c.decide(c.tunnel, nil)
	case useDirect:
		// A server that speaks first does not wait for a greeting.
		c.isInconclusive = c.race.hasOutwaitedServer() && c.race.direct.state != attemptAnswered
		c.decide(c.direct, nil)
	case flushDirectly:
		c.noteDeparture(now, conditions)
		c.isInconclusive = true
		c.decide(c.direct, nil)
	case resetClient:
		c.server.lose(c, c.cause())
		c.decide(nil, system.ECONNREFUSED)
	case abandon:
		c.noteDeparture(now, conditions)
		c.decide(nil, netstack.ErrNoAnswer)
	case giveUp:
		if c.race.tunnel.state == attemptFailed && c.race.direct.state == attemptFailed && !c.race.isConfined {
			c.server.noteServerDown()
		}
		c.decide(nil, c.refusal())
	}
}

// detachGuess lets a direct leg that the tunnel has overtaken go on dialling for a whole head start.
// The leg is closed unused, but shows whether the direct path is blocked or only slow.
// A client that needs a slow path would otherwise never get it.
func (c *conn) detachGuess(now time.Duration, conditions conditions) {
	if c.race.isGuess && c.race.direct.state == attemptDialling {
		time.AfterFunc(c.race.direct.began+conditions.headStart()-now, c.direct.cancel)
		c.direct = nil
	}
}

// noteDeparture handles a client that has left before a path was chosen. If the tunnel was the cause, the client's next
// attempt prefers the direct path. The exception is a running tunnel that still has undelivered bytes of the client.
// The link is then the likely cause, and the late bytes could take over the next attempt's session.
func (c *conn) noteDeparture(now time.Duration, conditions conditions) {
	isLinkLate := !conditions.down && c.hasUndeliveredBytes()
	if !isLinkLate && c.race.hasTunnelLostClient(now, conditions) {
		c.server.lose(c, c.cause())
	}
}

// hasUndeliveredBytes reports whether bytes of the client may still be on their way through the tunnel.
func (c *conn) hasUndeliveredBytes() bool {
	return c.race.tunnel.isOpen() && c.tunnel.stream.Unacknowledged() > 0
}

// isCutOff reports whether the gateway has reset the connection, or the tunnel has been down since it began.
func (c *conn) isCutOff(link conditions) bool {
	return c.ctx.Err() != nil || link.down || link.upSince > c.began
}

// cause returns why the tunnel has not served the client.
func (c *conn) cause() Cause {
	switch {
	case c.isInconclusive:
		return CauseNone
	case c.race.prefersDirect:
		return c.plan.lost
	case c.race.tunnel.state == attemptFailed:
		return causeOf(c.tunnelErr)
	}
	return CauseSilent
}

// refusal returns the answer that the client's SYN would have got on the direct path,
// or in the tunnel if it is confined.
func (c *conn) refusal() error {
	last := c.race.direct
	err := c.directErr
	if c.race.isConfined {
		last = c.race.tunnel
		err = c.tunnelErr
	}
	switch {
	case last.state != attemptFailed, errors.Is(err, system.ETIMEDOUT):
		return netstack.ErrNoAnswer
	case causeOf(err) == CauseUnreachable:
		return err
	}
	return system.ECONNREFUSED
}

// decide ends the race. It discards the other legs, and gives the chosen leg what the client has sent so far.
// If no leg is chosen and the client's SYN is still unanswered, the SYN is refused with the error refusal.
func (c *conn) decide(chosen *leg, refusal error) {
	now := c.server.now()
	way := pathDirect
	result := answer{began: c.race.began, cause: c.cause(), wasLost: c.plan.lost != CauseNone}
	if chosen != nil && chosen == c.tunnel {
		way = pathTunnel
		result.cause = CauseNone
	} else {
		// The tunnel can deliver a leg's bytes even after a reset, so dropTunnel also records them (stale.go).
		c.dropTunnel()
	}
	if chosen != c.direct {
		c.direct.discard()
	}
	c.chosen = chosen
	// From here on, the client's later connections wait for the chosen leg instead of the race (hold.go).
	c.carrying.Store(chosen)
	c.holdsBytes.Store(false)
	c.attach(c.host)
	if chosen != nil {
		c.server.place(c, way, result.cause)
	}
	close(c.decided)
	c.admit(refusal)
	if chosen == nil {
		return
	}
	b, eof := c.take(now, chosen)
	result.greeting = c.race.greeting
	c.held = nil
	c.workers.Go(func() { c.report(way, result) })
	// A write that feedTunnel has begun may still be running, and the remaining bytes must follow it.
	chosen.awaitWrite()
	chosen.write(b, eof)
}

// report waits for the chosen leg's first reply or error, and records the result in the Server's history.
func (c *conn) report(way path, result answer) {
	l := c.chosen
	<-l.replied
	result.client = c.identity()
	result.at = l.repliedAt
	result.took = max(l.repliedAt-l.askedAt, 0) // A server that speaks first has not waited to be asked.
	switch {
	case l.err == nil:
		c.server.noteAnswer(c, way, result)
	case c.hasClientEnded.Load(), c.ctx.Err() != nil, result.took >= raceTime:
	case way == pathTunnel:
		c.server.lose(c, causeOf(l.err))
	case result.cause != CauseNone:
		c.server.noteServerDown()
	}
}
