//go:build linux

package simulate

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// These are the invariants of TestDifferential, beside wrongMessage, late and lost. Whatever they
// permit is listed in docs/split.md.
const (
	falseRefusal    promise = "connecting fails without a cause"
	falseAccept     promise = "connecting to a server that is down succeeds"
	falseClose      promise = "a clean close without delivery"
	truncated       promise = "a gateway closes a TLS connection"
	wrongEnding     promise = "a close arrives as a reset, or a reset as a close"
	unnoticed       promise = "the end of a connection goes unnoticed"
	extraConnection promise = "a server sees a connection that no client made"
	wrongIdentity   promise = "a wrong identity"
	wrongMode       promise = "a connection is not in the configured mode"
	overtaken       promise = "a connection overtakes its predecessor"
	noSlot          promise = "a window fills a client's slots"
	needlessMove    promise = "a site leaves a hub that works"
)

// checkInvariants judges a trial that has ended. The findings go to its world.
func (t *trial) checkInvariants() {
	lines := map[int]*timeline{}
	for _, n := range t.siteNumbers() {
		lines[n] = t.timelineOf(n)
		lines[n].checkMoves()
	}
	for _, a := range t.attempts {
		l := lines[a.Site]
		l.checkDial(a)
		l.checkMode(a)
		l.checkOrder(a)
		l.checkSlots(a)
		for _, p := range a.parties {
			l.checkEnd(p)
			l.checkEnding(p)
			l.checkClose(p)
			l.checkTruncation(p)
			l.checkReset(p)
		}
	}
	for _, e := range t.events {
		if l := lines[e.sender.Site]; e.isEnd() {
			l.checkNotice(e)
		} else {
			l.checkDelivery(e)
		}
	}
	t.checkConnections(lines)
}

// checkDial checks that connecting has the result that it would have without the gateways.
func (l *timeline) checkDial(a *attempt) {
	switch {
	case a.dialErr != nil && !l.explainsDialError(a):
		l.w.find(falseRefusal, "%v: %v at %v", a, a.dialErr, a.parties[clientRole].endedAt)
	case a.dialErr == nil && a.server.isDown(a.began, a.connected) && !l.mayTrust(a):
		l.w.find(falseAccept, "%v", a)
	}
}

func (l *timeline) explainsDialError(a *attempt) bool {
	s, failedAt := a.server, a.parties[clientRole].endedAt
	timedOut := errors.Is(a.dialErr, context.DeadlineExceeded) || errors.Is(a.dialErr, syscall.ETIMEDOUT)
	isUnreachable := errors.Is(a.dialErr, syscall.EHOSTUNREACH) || errors.Is(a.dialErr, syscall.ENETUNREACH)
	if l.meetsFailure(a, failedAt) {
		switch s.Failure {
		case processExits:
			if errors.Is(a.dialErr, syscall.ECONNREFUSED) {
				return true
			}
		case powerFails:
			if timedOut || isUnreachable && a.usesUpstream() {
				return true
			}
		}
	}
	switch {
	case l.lacksMemory(a) && a.usesUpstream():
		return true
	case !timedOut && l.runsOutOfMemory(a, failedAt):
		return true
	case slices.ContainsFunc(l.meets(a.began, failedAt, closes), func(d disturbance) bool { return a.began < d.restarted }):
		return true // An attempt ends with its gateway, as a connection does.
	case !timedOut: // After a hub has announced its stop, a site refuses new connections until it has a hub again.
		return slices.ContainsFunc(l.meets(0, failedAt, closes), func(d disturbance) bool { return a.began <= l.resume(d.to, 0) })
	}
	// The client repeats its SYN at intervals that double.
	resumed := max(l.resume(a.began, l.latency()), l.heldUntil(a))
	return l.isHeldUp(a, a.began, failedAt) || resumed > a.began && l.deadline(a, 2*resumed-a.began+sec, failedAt) > failedAt
}

// runsOutOfMemory reports whether the memory may have run out while the attempt's SYN waited. Either a shortage has
// begun, or another attempt has taken the last room.
func (l *timeline) runsOutOfMemory(a *attempt, failedAt time.Duration) bool {
	hasTakenRoom := slices.ContainsFunc(l.attempts, func(b *attempt) bool {
		return b.Site == a.Site && a.began < b.connected && b.connected <= failedAt
	})
	return slices.ContainsFunc(l.shortOfMemory, func(s span) bool {
		return s.from <= failedAt && (a.began < s.from || hasTakenRoom && failedAt <= s.to)
	})
}

// meetsFailure reports whether the attempt's server was out of service before a time, and after the attempt began.
func (l *timeline) meetsFailure(a *attempt, until time.Duration) bool {
	return a.server.Failure != "" && a.server.At <= until && a.began <= a.server.End+ms
}

// mayTrust reports whether the site may accept an attempt at once. It may if the server has accepted before, and
// if no attempt since its failure has had the time to reveal that.
func (l *timeline) mayTrust(a *attempt) (hasAccepted bool) {
	patience := sec
	for _, d := range l.meets(0, a.began, delays) { // The site waits for two measured round trips, and a stall counts as one.
		patience = max(patience, onlyIf(d.name == stall.name, sec+2*(d.restarted-d.from)))
	}
	for _, b := range l.attempts {
		if b.Site != a.Site || b.addrs[serverRole] != a.addrs[serverRole] || b == a {
			continue
		}
		hasAccepted = hasAccepted || b.began < a.server.At
		if b.began > a.server.At && b.connected != 0 && l.deadline(b, max(b.connected, l.heldUntil(b)), a.began)+patience < a.began {
			return false
		}
	}
	return hasAccepted
}

func (l *timeline) checkMode(a *attempt) {
	if a.accepted == 0 || a.usesUpstream() {
		return
	}
	isOff := slices.ContainsFunc(l.splitIsOff, func(s span) bool { return s.from < a.began && a.connected < s.to })
	if isPacketMode := l.usesPacketMode(a); isPacketMode && !l.permitsPacketMode(a) || !isPacketMode && isOff {
		l.w.find(wrongMode, "%v: packet mode: %v", a, isPacketMode)
	}
}

// checkOrder checks that an attempt reaches its server after all that the client has sent there before.
func (l *timeline) checkOrder(a *attempt) {
	for _, e := range l.events {
		earlier, reader := e.sender.attempt, e.observer().habits()
		isEarlier := e.sender.role == clientRole && earlier.actor == a.actor && earlier.serial < a.serial && earlier.server == a.server
		isOvertaken := a.accepted != 0 && e.ended > a.accepted+10*ms && !e.isEnd() // A server reads its sockets in any order.
		// Without an identifier, a connection that was never closed may be that of another program on the same host.
		isUnrelated := !isMQTT(a.Dialect) && e.sender.fallsSilent()
		// Only a broker shows by its close that it has read what its TCP has taken.
		isUnread := reader.Busy > 0 || reader.ReadPause > 0 && !isMQTT(a.Dialect)
		if isEarlier && isOvertaken && !isUnrelated && !isUnread && l.keepsOrder(earlier, a) {
			l.w.find(overtaken, "%v, but the hello of %v at %v", e, a, a.accepted)
		}
	}
}

// keepsOrder reports whether one pair of gateways has carried both attempts in split mode.
func (l *timeline) keepsOrder(first, second *attempt) bool {
	isSplit := !l.mayUsePacketMode(first) && !l.mayUsePacketMode(second)
	return isSplit && len(l.meets(first.began, max(first.accepted, second.accepted), closes)) == 0
}

// checkSlots checks that a window alone does not make a steady publisher reach its limit of messages in flight.
func (l *timeline) checkSlots(a *attempt) {
	at := a.slotsFullAt
	if at != 0 && !l.isDisturbed(a.began, at) && !l.meetsFailure(a, at) && l.backlog(a.began, at) < socketBuffer/4 {
		l.w.find(noSlot, "%v: at %v", a, at)
	}
}

func (l *timeline) checkMoves() {
	for _, d := range l.disturbances {
		causes := slices.DeleteFunc(l.meets(d.from-failoverLimit, d.from, delays), func(cause disturbance) bool { return cause == d || cause.isDrop })
		if d.name == "move" && len(causes) == 0 {
			l.w.find(needlessMove, "gateway %d, at %v", l.site, d.from)
		}
	}
}

// checkEnd checks that a connection which both hosts still want ends only for a listed cause. A broker
// publishes a will in no other case, unless a pdu is lost.
func (l *timeline) checkEnd(p *party) {
	hasAskedForIt := p.closing && p.waitedSince == 0
	if p.why == "" || p.wasLeft || hasAskedForIt || p.why == takenOver {
		return
	}
	// The TCP of a busy host resets the connection after a timeout that its program learns of only later.
	other := p.peer()
	followsTimeout := hasTCPGivenUp(other.err) && other.endedAt-other.habits().Busy <= p.endedAt && l.explainsTimeout(other)
	foundNoRoom := p.accepted == 0 && p.err != nil && l.lacksMemory(p.attempt)
	isExplained := l.meetsFailure(p.attempt, p.endedAt) || len(l.endings(p)) > 0 || l.explainsTimeout(p) || foundNoRoom || l.hasMissedHello(p)
	if !isExplained && !followsTimeout && !l.timesOutUnnoticed(other, p.endedAt) {
		l.w.find(broken, "%v", p.attempt)
	}
}

// hasMissedHello reports whether a server has closed a party's connection because its hello was held up.
func (l *timeline) hasMissedHello(p *party) bool {
	isItsTimeout := func(at time.Duration) bool { return p.began+helloTimeout <= at && at <= p.endedAt }
	return p.accepted == 0 && slices.ContainsFunc(p.server.helloTimeouts, isItsTimeout) && l.holdsUpHello(p.attempt)
}

// holdsUpHello reports whether an attempt's hello may have been delayed for longer than a server waits.
func (l *timeline) holdsUpHello(a *attempt) bool { return l.isHeldUp(a, a.began, a.began+helloTimeout) }

// timesOutUnnoticed reports whether an outage has outlasted the TCP keepalives of a busy host in packet mode, whose
// connection was then taken over before its program learnt of that.
func (l *timeline) timesOutUnnoticed(p *party, by time.Duration) bool {
	h := p.habits()
	if p.why != takenOver || h.Busy == 0 || h.TCPKeepalive == 0 || !l.mayUsePacketMode(p.attempt) {
		return false
	}
	return slices.ContainsFunc(l.meets(p.connected, by, delays), func(d disturbance) bool { return d.to-d.from >= 3*h.TCPKeepalive })
}

// endings returns the disturbances that can have ended a party's connection.
func (l *timeline) endings(p *party) []disturbance {
	if !p.usesUpstream() && p.accepted != 0 && l.usesPacketMode(p.attempt) {
		return nil
	}
	return slices.DeleteFunc(l.meets(p.began, cmp.Or(p.endedAt, never), closes), func(d disturbance) bool {
		return p.accepted != 0 && p.began > d.restarted // The new gateway has carried the connection.
	})
}

// explainsTimeout reports whether a party has timed out while the link was disturbed or full.
func (l *timeline) explainsTimeout(p *party) bool {
	if hasTCPGivenUp(p.err) { // Only in packet mode do TCP's keepalives cross the link.
		unnoticed := p.habits().Busy // A busy host learns of the timeout only when it reads again.
		return l.mayUsePacketMode(p.attempt) && l.isDisturbed(p.endedAt-unnoticed-4*p.habits().TCPKeepalive, p.endedAt)
	}
	return p.waitedSince != 0 && (l.isHeldUp(p.attempt, p.waitedSince, p.endedAt) || l.isIdleForAWindow(p))
}

// isIdleForAWindow reports whether a load balancer has cut a connection while the site held a message. The hub
// keeps only MQTT connections busy meanwhile, and pings every 10 s until it knows the client's pace.
func (l *timeline) isIdleForAWindow(server *party) bool {
	isKeptBusy := isMQTT(server.Dialect) && server.IdleCut > 10*sec
	return server.why == cutAsIdle && !isKeptBusy && slices.ContainsFunc(l.events, func(e *event) bool {
		return e.observer() == server && e.ended == 0 && e.began < server.endedAt && server.endedAt < e.began+l.window(e)+l.latency()
	})
}

// isHeldUp reports whether the link or a slow host may have delayed an exchange from one time until another.
func (l *timeline) isHeldUp(a *attempt, from, to time.Duration) bool {
	ready := max(from, l.heldUntil(a))
	for _, e := range l.events {
		isSlow := e.observer().habits().ReadPause+e.observer().habits().Busy+e.sender.habits().WriteGap+e.sender.habits().ReplyDelay > 0
		if e.sender.attempt == a && isSlow && !e.isEnd() && e.began <= to+sec && e.until() >= from {
			ready = max(ready, e.began, min(e.readyAt, to), onlyIf(e.ended == 0, min(e.observer().readyAt, to)))
		}
	}
	isIdle := l.deadline(a, ready, to) < from+2*l.latency() && ready == from && l.backlog(from, to) < 2*linkMTU && !l.isDisturbed(from, to)
	return !isIdle && l.deadline(a, ready, to) > to
}

// heldUntil returns until when an attempt may wait for the data of its client's earlier connections, or zero.
func (l *timeline) heldUntil(a *attempt) (until time.Duration) {
	for _, e := range l.events {
		from := e.sender
		if from.actor != a.actor || from.role != clientRole || from.serial >= a.serial || e.category == death {
			continue
		}
		if e.ended == 0 && from.addrs == a.addrs && a.server.Failure == processHangs && e.began < a.server.End {
			until = max(until, min(a.server.End, never)) // The ports are in use until the server has read the data.
		}
		until = max(until, min(e.until(), cmp.Or(a.accepted, never)))
	}
	return onlyIf(until > a.began, until)
}

// due returns by when the other end must have observed an event.
func (l *timeline) due(e *event, began time.Duration) time.Duration {
	a, readyAt := e.sender.attempt, e.readyAt
	if e.ended == 0 {
		readyAt = e.observer().readyAt
	}
	leaves := began + l.window(e) + e.sender.habits().WriteGap
	if e.category == unconfirmed && l.isDisturbed(began, leaves+l.latency()) { // No reply reveals its loss.
		leaves += max(minReveal, 2*l.window(e))
	}
	for _, f := range l.w.past {
		// A gateway without memory drops small segments, and the host's timeout grows as long as the shortage.
		if f.name == "memory-limit" && e.sender.habits().WriteGap > 0 && f.at <= e.until() && a.began <= f.end() {
			leaves = max(leaves, f.end()+f.length)
		}
	}
	return l.deadline(a, max(leaves, readyAt, l.heldUntil(a)), e.until())
}

// checkDelivery checks that a pdu arrives in time, or is lost for a listed cause.
func (l *timeline) checkDelivery(e *event) {
	from, to := e.sender, e.observer()
	if e.until() <= e.began+l.latency() && e.ended != 0 {
		return
	}
	// A host that has gone need not have sent what the other TCP has not acknowledged.
	isTaken := e.writtenAt != 0 && from.progress.acknowledgedBy(never) >= e.offset
	until, due := e.until(), l.due(e, e.began)
	if e.ended == 0 && !isTaken {
		until = min(until, from.endedAt)
	}
	switch {
	case until > due && !l.isCutOff(to, due):
		l.w.find(late, "%v; it was due at %v", e, due)
	case e.ended == 0 && isTaken && !l.explainsLoss(e):
		l.w.find(lost, "%v", e)
	}
}

// isCutOff reports whether a party's connection may have been lost with a server or a gateway by the given time.
func (l *timeline) isCutOff(p *party, by time.Duration) bool {
	endings := l.endings(p)
	return l.meetsFailure(p.attempt, by) || len(endings) > 0 && endings[0].from <= by
}

// explainsLoss reports whether there is a listed cause for the loss of a pdu that its sender has handed over.
func (l *timeline) explainsLoss(e *event) bool {
	from, to, a := e.sender, e.observer(), e.sender.attempt
	isSlow := to.habits().ReadPause+to.habits().Busy > 0
	if to.conn == nil {
		// A hello may be dropped if its client has given up. If it has sent no more, a reset counts as that, and so
		// does any end during an outage.
		isAlone := isMQTT(a.Dialect) && e.offset == int(from.conn.written.Load()) && e.offset == e.size
		hasGivenUp := from.why != "" && !from.closing || isAlone && (a.Ending == aborts || l.isDisturbed(from.endedAt, from.endedAt))
		return hasGivenUp || l.meetsFailure(a, l.due(e, e.began)) || l.lacksMemory(a) || len(l.meets(a.began, l.due(e, e.began), closes)) > 0 ||
			l.holdsUpHello(a)
	}
	switch {
	case to.why == "", l.meetsFailure(a, to.endedAt): // The reader has left.
		return true
	case to.waitedSince != 0 || hasTCPGivenUp(to.err):
		wasLastWord := to.wasLeft && from.fallsSilent() && e.began > to.waitedSince-l.window(e)-l.latency()
		return l.explainsTimeout(to) || len(l.endings(to)) > 0 || wasLastWord
	case to.why == takenOver:
		return !l.keepsOrder(a, a.successor) || to.habits().Busy > 0 || isSlow && (!a.Ending.waits() || a.usesUpstream())
	case errors.Is(to.err, syscall.ECONNRESET) && (to.progress.received() >= l.bytesUpTo(e) || l.mayUsePacketMode(a)):
		return true // A reset discards what the host has not read.
	case errors.Is(to.err, syscall.ECONNRESET) && to.isSlowUpstream():
		return true
	}
	return len(l.endings(to)) > 0 && !l.isDrained(e)
}

// bytesUpTo returns the length of a pdu and of its sender's earlier ones, without pings.
func (t *trial) bytesUpTo(e *event) (bytes int) {
	for _, earlier := range t.events[:slices.Index(t.events, e)+1] {
		if earlier.sender == e.sender {
			bytes += earlier.size
		}
	}
	return bytes
}

// fallsSilent reports whether the party has ended as planned, and without a packet.
func (p *party) fallsSilent() bool {
	return p.closing && (p.Ending == freezes || p.Ending == switchesOff)
}

// isDrained reports whether a gateway had taken a pdu when a clean stop began, and the pdu fits into that stop's time.
func (l *timeline) isDrained(e *event) bool {
	to, a := e.observer(), e.sender.attempt
	endings := l.endings(to)
	if len(endings) == 0 || endings[0].effect != closes || to.conn == nil || l.mayUsePacketMode(a) {
		return false
	}
	stop := endings[0]
	if a.accepted > stop.from || e.sender.progress.acknowledgedBy(stop.from) < e.offset {
		return false
	}
	for _, d := range l.meets(e.began, to.endedAt, delays) {
		isItsMove := d.name == "move" && d.from > stop.from
		if d != stop && !d.isDrop && !isItsMove {
			return false
		}
	}
	return to.habits().Busy == 0 && l.latency()+l.congestion(stop.from, stop.from+drainLimit) < drainLimit*2/3
}

// checkEnding checks that a host gets a FIN if the other TCP has begun with one, and a reset if that has sent none.
func (l *timeline) checkEnding(p *party) {
	other := p.peer()
	if p.err == nil || other.conn == nil || other.progress.ending == 0 || other.progress.endingAt > p.endedAt || len(l.endings(p)) > 0 {
		return
	}
	hasAborted := other.closing && other.Ending == aborts
	sendsCloseNotify := p.usesUpstream() && other.role == serverRole && !hasAborted
	switch gotFIN := p.progress.hasFIN(); {
	case other.progress.ending == header.TCPFlagRst && gotFIN && !sendsCloseNotify:
		l.w.find(wrongEnding, "the %v gets a FIN in %v", p.role, p.attempt)
	case other.progress.ending == header.TCPFlagFin && !gotFIN && errors.Is(p.err, syscall.ECONNRESET) && !l.explainsReset(p):
		l.w.find(wrongEnding, "the %v gets no FIN in %v", p.role, p.attempt)
	}
}

// explainsReset reports whether there is a cause for a reset in place of the other host's FIN.
func (l *timeline) explainsReset(p *party) bool {
	other := p.peer()
	// A host that has closed answers further bytes with a reset, and then never repeats a FIN that has not got through.
	isLost := other.progress.acknowledgedBy(never) <= int(other.conn.written.Load())
	hasGivenUp := p.role == serverRole && isMQTT(p.Dialect) && p.welcomed == 0 && other.waitedSince != 0
	// The previous wire version sends a FIN when a gateway stops, so one that follows a flush is passed on as a reset.
	mayLookLikeAStop := len(l.OldWire) > 0 && p.posesAsTLS() && slices.ContainsFunc(l.attempts, func(earlier *attempt) bool {
		return earlier.serial < p.serial && earlier.addrs == p.addrs && p.endedAt < p.began+2*l.latency() // Reused ports cause a flush.
	})
	return isLost || hasGivenUp || mayLookLikeAStop || p.isSlowUpstream()
}

// isSlowUpstream reports whether the party is an upstream's server that reads slowly, and whose client has ended first.
// If it then sends, the hub's relay resets it at once, and discards what it has not taken.
func (p *party) isSlowUpstream() bool {
	return p.role == serverRole && p.usesUpstream() && p.wasLeft && p.habits().ReadPause+p.habits().Busy > 0
}

// checkClose checks that a client which says bye and waits gets a clean close only if its messages arrive.
func (l *timeline) checkClose(p *party) {
	server := p.peer()
	waitsForProof := p.closing && (p.Ending == awaitsClose || p.Ending == saysByeAndWaits) && p.err == io.EOF
	if !waitsForProof || l.meetsFailure(p.attempt, max(server.endedAt, p.endedAt)) {
		return
	}
	isServersOwn := server.conn == nil || server.err == nil && server.endedAt <= p.endedAt
	stops := l.endings(server)
	if isServersOwn || len(stops) > 0 && p.usesUpstream() && stops[0].effect == breaks {
		return
	}
	own := slices.DeleteFunc(slices.Clone(l.events), func(e *event) bool { return e.sender != p || e.isEnd() })
	bye, closedAt := own[len(own)-1], p.endedAt-2*ms
	crossesTheClose := len(stops) > 0 && server.endedAt <= bye.began
	if bye.ended == 0 && bye.writtenAt != 0 && !crossesTheClose && p.progress.acknowledgedBy(closedAt) >= bye.offset && server.waitedSince == 0 {
		l.w.find(falseClose, "%v", bye)
	}
}

// checkTruncation checks that a host of a TLS connection gets a FIN only if the other host has closed.
func (l *timeline) checkTruncation(p *party) {
	other := p.peer()
	isStillOpen := other.conn != nil && !other.closing && cmp.Or(other.endedAt, never) > p.endedAt
	if p.posesAsTLS() && p.err == io.EOF && isStillOpen {
		l.w.find(truncated, "at the %v of %v, at %v", p.role, p.attempt, p.endedAt)
	}
}

// checkNotice checks that the end of a connection, or the death of a host, reaches the other host in time.
func (l *timeline) checkNotice(e *event) {
	from, to, a := e.sender, e.observer(), e.sender.attempt
	if to.conn == nil || e.until() <= e.began+l.latency() {
		return
	}
	began := max(e.began, from.endedAt)
	for _, sent := range l.events {
		if sent.sender == from && !sent.isEnd() && sent.ended != 0 {
			began = max(began, sent.ended)
		}
	}
	off := from.machine.offAt
	isCutShort := off != 0 && off < e.until() && from.Ending != aborts && from.progress.acknowledgedBy(never) <= int(from.conn.written.Load())
	switch {
	case e.category == death || isCutShort:
		began += l.silenceLimit(e, began)
	case l.mayUsePacketMode(a) && l.isDisturbed(e.began, e.until()): // TCP does not repeat a reset.
		return
	}
	if due := l.due(e, began); e.until() > due && !slices.ContainsFunc(l.endings(to), func(d disturbance) bool { return d.from <= due }) {
		l.w.find(unnoticed, "%v; it was due at %v", e, due)
	}
}

// silenceLimit returns how long after began the observer of an event may take to notice that its sender is silent.
func (l *timeline) silenceLimit(e *event, began time.Duration) time.Duration {
	const deadHostTime = 70 * sec
	from, to, a := e.sender, e.observer(), e.sender.attempt
	limit, maySleep := never, isMQTT(a.Dialect) && from.role == clientRole && (a.Keepalive > 0 || a.welcomed == 0)
	if maySleep && a.Keepalive > 0 {
		reported := l.resume(began+from.pingedFor(), l.latency()) // The hub pings until the site's report has crossed.
		limit = reported - began + a.expiry()
	}
	hubKeepsPinging := isMQTT(a.Dialect) && a.Keepalive > 0
	if from.role == clientRole && a.IdleCut > 0 && !hubKeepsPinging {
		limit = min(limit, max(0, l.lastPDU(to)-began)+a.IdleCut+minute)
	}
	if from.role == serverRole && a.Ping > 0 && !to.closing {
		limit = min(limit, max(0, l.lastPDU(to)-began)+a.Ping+a.PongWithin+minute)
	}
	isProbed := !maySleep && !to.closing && !l.mayUsePacketMode(a) && (from.role == clientRole || !a.usesUpstream())
	if off := from.machine.offAt; off != 0 && isProbed {
		limit = min(limit, max(0, off-began)+deadHostTime)
	}
	return limit + to.habits().Busy
}

// pingedFor returns how long a hub may go on pinging for a client that has fallen silent.
func (p *party) pingedFor() time.Duration {
	return min(max(punctualUntil(p.Keepalive), p.longestSilence+1500*ms), p.Keepalive*3/2)
}

// lastPDU returns when a party last sent something other than a ping or its answer.
func (t *trial) lastPDU(p *party) (at time.Duration) {
	for _, e := range t.events {
		at = max(at, onlyIf(e.sender == p && !e.isEnd(), e.began))
	}
	return at
}

// checkReset checks that a host learns that its connection has ended with a gateway, even if it only listens.
func (l *timeline) checkReset(p *party) {
	all := l.endings(p)
	if p.conn == nil || len(all) == 0 || l.mayUsePacketMode(p.attempt) || p.welcomed == 0 || p.welcomed > all[0].from {
		return
	}
	stop := all[0]
	replacesOther := func(d disturbance) bool {
		return d.gateway != stop.gateway && (d.name != "move" || stop.gateway == l.site)
	}
	if stop.effect == breaks && slices.ContainsFunc(all, replacesOther) {
		return // Neither gateway remembers the connection.
	}
	if l.SpareHub && stop.effect == breaks && p.role == serverRole && p.usesUpstream() {
		return // The next hub cannot reset a connection that the previous one has made from its own address.
	}
	if other := p.peer().endedAt; other < stop.from || l.meetsFailure(p.attempt, p.endedAt) {
		return
	}
	due := l.deadline(p.attempt, max(stop.to, p.readyAt), p.endedAt) + onlyIf(stop.effect == closes, drainLimit)
	isRevoked := stop.name == "split-off" && (p.peer().endedAt > due || p.peer().why == "") // The setting need not have reached the site.
	if p.endedAt > due && !isRevoked {
		l.w.find(unnoticed, "the %v of %v ends at %v, although the %s was over at %v", p.role, p.attempt, p.endedAt, stop.name, due)
	}
}

// checkConnections checks that no server sees more attempts to connect than the clients have made. A client's
// repeated SYN counts as a further attempt only if the first can have failed.
func (t *trial) checkConnections(lines map[int]*timeline) {
	made := map[[2]netip.AddrPort]int{}
	for _, a := range t.attempts {
		l, path, end := lines[a.Site], a.addrs, cmp.Or(a.connected, a.parties[clientRole].endedAt)
		if a.usesUpstream() {
			path = [2]netip.AddrPort{serverRole: netip.AddrPortFrom(a.server.Addr, upstreamPort)}
		}
		made[path]++
		if l.isDisturbed(a.began, end) || l.meetsFailure(a, end) {
			made[path] += max(0, a.synsSent-1)
		}
	}
	for _, s := range t.syns {
		path := [2]netip.AddrPort{s.from, s.to}
		if s.to.Port() == upstreamPort {
			path[clientRole] = netip.AddrPort{}
		} else if s.isBare && len(lines[siteOf(s.from.Addr())].meets(0, s.at, closes)) > 0 {
			continue
		}
		made[path]--
		if made[path] < 0 {
			t.w.find(extraConnection, "from %v to %v at %v", s.from, s.to, s.at)
		}
	}
}
