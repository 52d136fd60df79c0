package pathrace

import (
	"math"
	"time"

	"sheaf/engine/ways/dialogue"
)

// never is a time that does not come.
const never = time.Duration(math.MaxInt64)

const (
	// The direct path is tried once the tunnel has been silent for headStart plus headStartTrips round trips. That time
	// covers a lost SYN, and is shorter than the connect timeout of 5 s that many clients have.
	headStart      = 2 * time.Second
	headStartTrips = 3
	// A direct path that is only a guess may be blocked. Its head start is guessHeadStart plus one round trip
	// (RFC 8305 section 5), so that the client still has the time to log in through the tunnel.
	guessHeadStart = 250 * time.Millisecond
	// Once the direct path has connected, the tunnel gets a further grace plus graceTrips round trips to answer.
	// Starting a new epoch takes that many round trips.
	grace      = 4 * time.Second
	graceTrips = 4
	// recoveryGrace is added to the grace period if the direct path was slow too, which suggests that the link has just
	// returned.
	recoveryGrace = 10 * time.Second
	// synRepeat is TCP's initial retransmission timeout (RFC 6298 section 2.1). A connection that takes longer is slow.
	synRepeat = time.Second
	// restartTime is how long a race waits for a hub that has announced its shutdown.
	restartTime = 10 * time.Second
	// A race in which neither path connects ends after raceTime and raceTrips round trips. A client that is still
	// waiting repeats its SYN, which starts the next one.
	raceTime  = 10 * time.Second
	raceTrips = 6
	// programTime is how long an open direct leg waits for the first bytes that identify the client's program.
	programTime = time.Second
	// redialPause is the delay before the tunnel is dialled again, after it could not carry an attempt.
	redialPause = 200 * time.Millisecond
	// A client that closes at least giveUpTime after its greeting has given up. An earlier close may be a half-close.
	giveUpTime = 500 * time.Millisecond
	// A client that has not finished its greeting pauseTime after its handshake has paused.
	pauseTime = time.Second
)

// conditions describe the tunnel and the server at the time of a step.
type conditions struct {
	down bool
	// upSince is when a tunnel that is not down came up.
	upSince time.Duration
	// heard is when the hub last showed that it is alive.
	heard time.Duration
	rtt   time.Duration
	// backBy is when a hub that has announced its stop should be back, or zero.
	backBy time.Duration
	// answerTime is how long the server is known to take for its first bytes.
	answerTime time.Duration
}

func (c conditions) headStart() time.Duration { return headStart + headStartTrips*c.rtt }

func (c conditions) grace() time.Duration { return grace + graceTrips*c.rtt }

// isSlow reports whether an exchange has taken longer than a link without loss can explain.
func (c conditions) isSlow(took time.Duration) bool { return took >= synRepeat+2*c.rtt }

// mayHaveMetGap reports whether an exchange has taken long enough to include a retransmission. A race uses the stricter
// isSlow, because its client is waiting. A probe uses this weaker test, because its result can reset all connections.
func (c conditions) mayHaveMetGap(took time.Duration) bool { return took >= c.gapTime() }

func (c conditions) gapTime() time.Duration { return max(synRepeat, 2*c.rtt) }

// An attemptState says how far the attempt on one path has got.
type attemptState uint8

const (
	attemptUnused attemptState = iota
	attemptDialling
	attemptConnected
	attemptAnswered    // The server's first bytes have arrived.
	attemptInterrupted // The tunnel could not carry the attempt, which says nothing about the server.
	attemptFailed
)

// An attempt is the latest try on one path.
type attempt struct {
	state attemptState
	// began is when the attempt was dialled. ended is when the dial succeeded or the attempt failed.
	began, ended time.Duration
	// hasBytes is set once the attempt's leg has been given bytes of the client.
	hasBytes bool
	// hasFIN is set once the leg has been given the client's FIN.
	hasFIN bool
	// isClosed is set if the attempt has failed because the server has closed it without a byte.
	isClosed bool
}

func (a *attempt) isOpen() bool { return a.state == attemptConnected || a.state == attemptAnswered }

// A clientState says what the client has done.
type clientState uint8

const (
	clientConnecting clientState = iota
	clientOpen
	clientClosed // The client has sent its FIN.
	clientBroken // The client has reset its connection, or has not completed its handshake.
)

// An action is the next thing that the driver of a race must do. useTunnel and all later actions end the race.
type action uint8

const (
	wait action = iota
	dialTunnel
	dialDirect
	useTunnel
	useDirect
	// flushDirectly uses the direct path for a client that has given up, before the tunnel's grace period has ended.
	flushDirectly
	// giveUp refuses or resets the client, because neither path works for it.
	giveUp
	// resetClient refuses or resets the client, because its bytes cannot be repeated on the direct path.
	resetClient
	// abandon ends a race that the client has left.
	abandon
)

// A race chooses the path for one connection. Its driver keeps the fields up to date, and calls step after each change.
type race struct {
	began time.Duration
	// prefersDirect reverses the order of the paths.
	prefersDirect bool
	// isGuess is set if the ledger prefers the direct path, although that is not known to
	// work or the tunnel may work too.
	isGuess bool
	// hasWorked is set if the client has used the direct path since the ledger began to prefer that path.
	hasWorked bool
	// dialTime is how long the client's previous direct leg took to connect. It is never if that leg has not connected.
	dialTime time.Duration
	// awaitsProgram is set while the client's first bytes may still identify a program
	// that does not need the direct path.
	awaitsProgram bool
	// awaitsTLS is set while the direct leg must not be chosen, because the client has yet to begin a TLS handshake.
	awaitsTLS bool
	// isConfined is set if the client may use only the tunnel. The race then ignores the direct attempt.
	isConfined bool
	// mayRetry permits a second attempt through the tunnel, because the server has just been down on both paths. It may
	// have started between the tunnel's attempt and the direct one.
	mayRetry bool
	// ignoresMute is set if the server has lately sent nothing to a mute client on either path.
	ignoresMute bool

	tunnel, direct attempt
	client         clientState
	greeting       dialogue.Greeting
	// isUnfinished is set while the client's bytes end inside a greeting, which no server can answer yet.
	isUnfinished bool
	// isFragment is set while the client has sent some bytes, but too few to identify a greeting.
	isFragment bool
	// isSuperseded is set if the client has begun another connection after its FIN.
	isSuperseded bool
	// These are the times of the client's handshake, of its first bytes and of its FIN.
	acceptedAt, greetedAt, closedAt time.Duration
	// continuedAt is when the latest part of the greeting arrived.
	continuedAt time.Duration
	// queuedAt is when the race was last seen waiting for the site's CPU or for an earlier upload.
	queuedAt time.Duration
	// confinedAt is when isConfined was set.
	confinedAt time.Duration
	// hold is the last result of [conn.hold].
	hold hold
}

// step returns the next action. If the action is wait, step also returns the time at which it must be
// called again even if nothing changes.
func (r *race) step(now time.Duration, c conditions) (action, time.Duration) {
	a, deadline := r.stepPaths(now, c)
	switch {
	case r.awaitsTLS && (a == useDirect || a == flushDirectly):
		return wait, never
	case r.isHeld(a):
		return wait, now + uploadPoll
	case a == wait && r.hold != holdNone:
		return wait, min(deadline, now+uploadPoll)
	}
	return a, deadline
}

// isHeld reports whether an action must wait for the client's earlier connections. A client that has given up takes
// any open leg at once, because its login must not arrive after the login of its next connection.
func (r *race) isHeld(a action) bool {
	switch a {
	case dialTunnel: // The hub takes a client's streams in the order in which they were opened.
		return r.hold.has(holdTunnel)
	case useTunnel:
		return r.hold.has(holdTunnel) && !r.hasClientGivenUp()
	case dialDirect, useDirect:
		return r.hold.has(holdDirect) && !r.hasClientGivenUp()
	}
	return false
}

// stepPaths is like step, but ignores the hold.
func (r *race) stepPaths(now time.Duration, c conditions) (action, time.Duration) {
	switch {
	case r.hasClientLeft():
		return abandon, never
	case r.prefersDirect:
		return r.stepDirectFirst(now, c)
	case r.tunnel.state == attemptAnswered, r.tunnel.isOpen() && !r.needsAnswer():
		return useTunnel, never
	case r.tunnel.state == attemptFailed, r.tunnel.state == attemptInterrupted && !r.isRepeatable():
		return r.stepAfterFailure(now, c)
	}
	a, deadline := r.stepWhileUnanswered(now, c)
	if a != wait {
		return a, never
	}
	return at(now, r.nextTunnelDial(), dialTunnel, deadline)
}

// at returns an action once its time has come. Until then it waits, but not beyond the deadline.
func at(now, due time.Duration, a action, deadline time.Duration) (action, time.Duration) {
	if now >= due {
		return a, never
	}
	return wait, min(due, deadline)
}

// hasOnlyGreeted reports whether the client's bytes so far are known to hold no message.
func (r *race) hasOnlyGreeted() bool { return r.greeting.IsRepeatable() && !r.isFragment }

// hasClientLeft reports whether the client has gone, and has sent nothing that must still be delivered.
func (r *race) hasClientLeft() bool { return r.hasOnlyGreeted() && r.hasClientGivenUp() }

func (r *race) hasClientGivenUp() bool {
	hasClosedLate := r.client == clientClosed && r.greeting != dialogue.GreetingNone && r.closedAt-r.greetedAt >= giveUpTime
	hasLoggedInAgain := r.isSuperseded && (r.greeting == dialogue.GreetingLogin || r.greeting == dialogue.GreetingPipelined)
	return hasClosedLate || hasLoggedInAgain || r.client == clientBroken
}

// needsAnswer reports whether the race must wait for the server's answer before it chooses the tunnel.
// It need not wait if the server may never answer the client's bytes, or if the client has gone.
func (r *race) needsAnswer() bool {
	return r.greeting != dialogue.GreetingOpaque && r.client != clientBroken
}

// isRepeatable reports whether another leg may be given the client's bytes.
func (r *race) isRepeatable() bool { return !r.tunnel.hasBytes || r.hasOnlyGreeted() }

func (r *race) nextTunnelDial() time.Duration {
	switch r.tunnel.state {
	case attemptUnused:
		return r.began
	case attemptInterrupted:
		return r.tunnel.ended + redialPause
	}
	return never
}

// end returns when a race ends in which neither path has connected.
func (r *race) end(c conditions) time.Duration {
	return max(r.unblockedAt()+raceTime, c.backBy, c.upSince+grace) + raceTrips*c.rtt
}

// tunnelSilentSince returns the time from which an answer through the tunnel could be expected.
func (r *race) tunnelSilentSince() time.Duration {
	if r.tunnel.isOpen() {
		return max(r.tunnel.ended, r.acceptedAt, r.greetedAt, r.queuedAt)
	}
	return r.unblockedAt()
}

// answerDueSince is like tunnelSilentSince, but allows for a client that has paused inside its greeting.
// A tunnel that is down has not even carried the first part, so the pause does not excuse it.
func (r *race) answerDueSince(c conditions) time.Duration {
	if r.tunnel.isOpen() && !c.down {
		return max(r.tunnelSilentSince(), r.continuedAt)
	}
	return r.tunnelSilentSince()
}

// awaitsClient reports whether the server is known to be silent only because it lacks the client's greeting.
func (r *race) awaitsClient(c conditions) bool {
	isSilentOnBothPaths := r.greeting == dialogue.GreetingNone && r.direct.state == attemptConnected
	return r.tunnel.isOpen() && !c.down && (r.isUnfinished || isSilentOnBothPaths)
}

// hasOutwaitedServer reports whether the server has closed the tunnel's attempt while the client was holding back its
// greeting, as a broker does after its timeout for a login. A proxy that turns the hub away closes sooner.
func (r *race) hasOutwaitedServer() bool {
	hasGreeted := r.greeting != dialogue.GreetingNone && !r.isUnfinished && r.continuedAt <= r.tunnel.ended
	hasPaused := r.acceptedAt != 0 && r.tunnel.ended-r.acceptedAt >= pauseTime
	return r.tunnel.isClosed && hasPaused && !hasGreeted
}

// isMuteAndClosed reports whether the server has closed the tunnel's attempt after the FIN of a mute client, which has
// sent no byte. Most are checks of the port. But a client that only listens looks the same if a proxy turns the hub away.
func (r *race) isMuteAndClosed() bool {
	return r.tunnel.isClosed && r.tunnel.hasFIN && !r.tunnel.hasBytes
}

// unblockedAt returns when the race began, or when it last had to wait at the site.
func (r *race) unblockedAt() time.Duration { return max(r.began, r.queuedAt) }

// stepWhileUnanswered manages the direct attempt while the tunnel has neither failed nor brought an answer.
func (r *race) stepWhileUnanswered(now time.Duration, c conditions) (action, time.Duration) {
	switch {
	case r.tunnel.isOpen() && r.client == clientConnecting: // The client's handshake has a timeout of its own.
		return wait, never
	case r.isConfined:
		return r.stepConfined(now, c)
	case r.direct.state == attemptUnused && r.awaitsClient(c): // The server's own timeout bounds this wait.
		return wait, never
	case r.direct.state == attemptUnused:
		return at(now, r.headStartEnd(c), dialDirect, never)
	case r.direct.isOpen() && r.hasClientGivenUp() && !r.tunnel.hasBytes:
		// This login must not arrive after the client's next one.
		return flushDirectly, never
	case r.direct.isOpen():
		return at(now, r.graceEnd(c), r.afterGrace(c), never)
	case r.direct.state == attemptFailed && c.down:
		return at(now, max(r.direct.ended+c.grace(), c.backBy), giveUp, never)
	case r.direct.state == attemptFailed && r.tunnel.isOpen():
		return at(now, r.direct.ended+c.grace(), useTunnel, never)
	case r.tunnel.isOpen():
		return wait, never
	}
	return at(now, r.end(c), giveUp, never)
}

// stepConfined is stepWhileUnanswered for a client without a direct path. Such a client waits out a gap in the link,
// as it would without sheaf.
func (r *race) stepConfined(now time.Duration, c conditions) (action, time.Duration) {
	switch {
	case !r.tunnel.isOpen():
		return at(now, r.end(c), giveUp, never)
	case c.down: // The leg may still be interrupted, and is then dialled again.
		return wait, never
	}
	return at(now, r.confinedAt+c.grace(), useTunnel, never)
}

// headStartEnd returns when the direct path is tried. A tunnel that is down gets no head start,
// unless the hub has announced its shutdown.
func (r *race) headStartEnd(c conditions) time.Duration {
	if c.down && c.backBy == 0 {
		return r.began
	}
	end := r.tunnelSilentSince() + c.headStart()
	if r.tunnel.isOpen() {
		end += c.answerTime * 3 / 2
	}
	return end
}

// graceEnd returns when the race stops waiting for the tunnel, given that the direct leg has connected.
func (r *race) graceEnd(c conditions) time.Duration {
	end := max(r.answerDueSince(c), r.direct.ended) + c.grace()
	if c.isSlow(r.direct.ended - r.direct.began) {
		end += recoveryGrace
	}
	return max(end, c.backBy, c.upSince+c.grace())
}

func (r *race) afterGrace(c conditions) action {
	isQuiet := (r.greeting == dialogue.GreetingNone || r.isFragment) && r.direct.state != attemptAnswered
	switch {
	case isQuiet && r.tunnel.isOpen(), r.awaitsClient(c): // The server waits for the client on both paths.
		return useTunnel
	case r.isRepeatable():
		return useDirect
	}
	return resetClient
}

// stepAfterFailure manages the direct attempt once the server has refused or closed the tunnel's attempt.
func (r *race) stepAfterFailure(now time.Duration, c conditions) (action, time.Duration) {
	hasClientQuit := r.tunnel.isClosed && r.client == clientClosed
	wasUnfinished := r.isUnfinished && r.greetedAt <= r.tunnel.ended
	switch {
	case wasUnfinished && (hasClientQuit || r.hasOutwaitedServer()): // The direct path would end in the same way.
		return giveUp, never
	case !r.isRepeatable():
		// The server may have received a message, which the direct path would deliver a second time.
		return resetClient, never
	case r.isMuteAndClosed() && (r.ignoresMute || r.isConfined || r.direct.isClosed): // The close is the server's answer.
		return useTunnel, never
	case r.isMuteAndClosed() && r.direct.state == attemptConnected: // The server will close this leg too, or speak.
		return at(now, r.direct.ended+c.grace(), useDirect, never)
	case r.isConfined:
		return giveUp, never
	case r.direct.state == attemptUnused:
		return dialDirect, never
	case r.direct.state == attemptFailed:
		return giveUp, never
	case r.direct.isOpen() && r.mayRetry:
		// The server was down a moment ago, and may have started between the two attempts.
		return dialTunnel, never
	case r.direct.state == attemptConnected && r.greeting == dialogue.GreetingNone && r.hasOutwaitedServer():
		// Nobody waits for this choice until a host speaks. If the server does, the client's silence was not the cause.
		return at(now, r.direct.ended+pauseTime, useDirect, never)
	case r.direct.isOpen():
		return useDirect, never
	}
	return at(now, max(r.end(c), r.direct.began+c.grace()), giveUp, never)
}

// stepDirectFirst takes whichever path connects first.
func (r *race) stepDirectFirst(now time.Duration, c conditions) (action, time.Duration) {
	hasDirectFailed := r.direct.state == attemptFailed
	mayShowProgram := r.awaitsProgram && r.client <= clientOpen && r.tunnel.state == attemptUnused
	switch {
	case r.direct.state == attemptConnected && mayShowProgram:
		return at(now, r.direct.ended+programTime, useDirect, never)
	case r.direct.isOpen():
		return useDirect, never
	case r.tunnel.isOpen():
		return useTunnel, never
	case r.direct.state == attemptUnused:
		return dialDirect, never
	case hasDirectFailed && (c.down || r.tunnel.state == attemptFailed), now >= r.end(c):
		return giveUp, never
	case hasDirectFailed:
		return at(now, r.nextTunnelDial(), dialTunnel, r.end(c))
	}
	return at(now, max(r.nextTunnelDial(), r.direct.began+r.directHeadStart(c)), dialTunnel, r.end(c))
}

// directHeadStart returns how long a race that prefers the direct path waits before it dials the tunnel too.
func (r *race) directHeadStart(c conditions) time.Duration {
	switch {
	case !r.isGuess:
		return c.headStart()
	case r.dialTime == never: // A path that works again still wins, because the tunnel needs a round trip too.
		return guessHeadStart
	case r.hasWorked: // A lost SYN must not send the client into a tunnel that may refuse it.
		return min(guessHeadStart+max(c.rtt, r.dialTime, synRepeat), c.headStart())
	}
	return min(guessHeadStart+max(c.rtt, r.dialTime), c.headStart())
}

// confine records that the client may use only the tunnel.
func (r *race) confine(now time.Duration) {
	r.isConfined = true
	r.confinedAt = now
	r.prefersDirect = false
	r.isGuess = false
	r.awaitsProgram = false
}

// beginTunnel records a new attempt through the tunnel.
func (r *race) beginTunnel(now time.Duration) {
	if r.tunnel.state == attemptFailed {
		r.mayRetry = false
	}
	r.tunnel = attempt{state: attemptDialling, began: now}
}

// hasTunnelLostClient reports whether a client has left because of the tunnel, and not because of a gap in the link.
// The tunnel must have had time to answer. In addition, the link must be known to work: either the direct leg has
// connected quickly, or, if it has not connected yet, the hub has been heard since the race began.
func (r *race) hasTunnelLostClient(now time.Duration, c conditions) bool {
	hasTunnelJustReturned := c.upSince > r.began
	switch {
	case r.prefersDirect, r.tunnel.state == attemptAnswered, r.direct.state == attemptFailed, hasTunnelJustReturned:
		return false
	case r.awaitsClient(c), r.tunnel.isOpen() && !c.isSlow(now-r.answerDueSince(c)):
		return false
	case r.direct.isOpen():
		return !c.isSlow(r.direct.ended - r.direct.began)
	}
	return !c.down && c.heard > r.began && c.isSlow(now-r.tunnelSilentSince())
}
