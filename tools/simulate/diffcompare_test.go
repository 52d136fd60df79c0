//go:build linux

package simulate

import (
	"cmp"
	"slices"
	"time"
)

const worseThanPlain promise = "worse than over plain TCP"

// isComparable reports whether a scenario can run over a plain link, and no server fails during its sessions.
func (s *scenario) isComparable() bool {
	hasChanges := slices.ContainsFunc(s.Servers, func(s serverSpec) bool { return s.At > 0 || s.Upstream })
	needsGateways := slices.ContainsFunc(s.Faults, func(f faultSpec) bool { return !f.isOutage() && f.Kind != "policer" })
	return !needsGateways && s.Sites == 1 && !s.SpareHub && !hasChanges
}

func (f *faultSpec) isOutage() bool {
	return f.Kind == "blackout" || f.Kind == "blackout-one-way" || f.Kind == stall.name
}

// isUndisturbed reports whether luck has played no part in a trial: nothing has failed, and no packet was lost.
func (t *trial) isUndisturbed() bool { return len(t.Faults) == 0 && len(t.drops) == 0 }

// control returns the scenario for the plain link. If luck has played a part, it is a little harder, so that a host
// which gets through it has not done so by chance. Outages then include the gateways' time to recover. If packets
// were lost, the hosts have half their patience.
func (t *trial) control() *scenario {
	c, l := *t.scenario, t.disturbancesOf(0, nil)
	c.Faults, c.Clients = slices.Clone(c.Faults), slices.Clone(c.Clients)
	for i, f := range c.Faults {
		if f.isOutage() {
			from := f.At - l.latency()
			c.Faults[i] = faultSpec{Kind: "blackout", At: from, Length: l.resume(f.At, 0) - from}
		}
	}
	if len(t.drops) == 0 {
		return &c
	}
	for i := range c.Clients {
		client := &c.Clients[i]
		client.DialTimeout /= 2
		client.WelcomeTimeout /= 2
		client.PongWithin /= 2
		client.IdleCut -= max(client.IdleCut-client.Ping, 0) / 2
		client.Leniency -= client.Keepalive / 4
	}
	return &c
}

// harm returns a party of a client's session that has given up, or nil. A broker publishes a will in that case.
func (t *trial) harm(v *visit) *party {
	for _, a := range t.attempts {
		for _, p := range a.parties {
			hasGivenUp := p.waitedSince != 0 && !p.wasLeft || hasTCPGivenUp(p.err) && !p.wasLeft
			isLate := p.role == clientRole && a.dialErr != nil && a.server.Failure == ""
			if a.number == v.number && a.index == v.index && (hasGivenUp || isLate) {
				return p
			}
		}
	}
	return nil
}

// compareHarm checks that a session which is unharmed over a plain link has no will and loses no message in split mode.
func (t *trial) compareHarm(plain *trial) {
	l, hasArrived := t.timelineOf(0), map[string]bool{}
	for _, e := range plain.events {
		hasArrived[e.what] = e.ended != 0
	}
	isUnharmed := func(v *visit) bool {
		i := slices.IndexFunc(plain.attempts, func(a *attempt) bool { return a.number == v.number && a.index == v.index })
		// A client that an earlier session has delayed meets other parts of a fault.
		return i >= 0 && (plain.attempts[i].start-v.start).Abs() <= l.latency() && plain.harm(v) == nil
	}
	for _, a := range t.attempts {
		if p := t.harm(a.visit); p != nil && isUnharmed(a.visit) && !l.explainsHarm(p) {
			t.w.find(worseThanPlain, "the %v gives up in %v", p.role, p.attempt)
		}
	}
	for _, e := range t.events {
		to := e.observer()
		isLost := !e.isEnd() && e.ended == 0 && hasArrived[e.what] && to.conn != nil && to.why != "" && !to.closing
		isUnreadAtTakeover := to.why == takenOver && e.sender.Ending == aborts && to.habits().ReadPause+to.habits().Busy > 0
		if isLost && !isUnreadAtTakeover && isUnharmed(e.sender.visit) && !l.explainsHarm(t.harm(e.sender.visit)) && !l.explainsHarm(to) {
			t.w.find(worseThanPlain, "%v; it arrives over plain TCP", e)
		}
	}
}

// explainsHarm reports whether the manual lists the reason why a party, which may be nil, has given up. If the site
// accepts a connection during an outage, the client's timeout for the welcome runs in place of that for connecting.
func (l *timeline) explainsHarm(p *party) bool {
	if p == nil {
		return false
	}
	wasAcceptedAtOnce := p.connected-p.began < l.Link.RTT()
	isAcceptedEarlier := slices.ContainsFunc(l.Faults, func(f faultSpec) bool {
		isDuringOutage := f.isOutage() && f.At <= p.connected+l.latency() && p.connected <= l.resume(f.At, 0)
		isHeldInControl := p.began < f.At // The control's outage begins earlier, and holds that SYN.
		return isDuringOutage && (wasAcceptedAtOnce || isHeldInControl)
	})
	isBeforeWelcome := p.welcomed == 0 || p.welcomed > p.endedAt
	return p.connected != 0 && isBeforeWelcome && isAcceptedEarlier || l.isIdleForAWindow(p) || l.waitsBehindABurst(p)
}

// waitsBehindABurst reports whether a party has given up while the burst that first met a policer needed at least
// half of the time that the party has waited. A lane is ordered, so nothing overtakes what has been lost. Later
// bursts are paced, and are no excuse.
func (l *timeline) waitsBehindABurst(p *party) bool {
	policer, firstDrop := l.policerAt(p.endedAt)
	from := cmp.Or(p.waitedSince, p.began)
	var bytes int
	for _, e := range l.events {
		// The gateways still carry a pdu whose reader has gone.
		isUnderWay := e.began <= p.endedAt && from <= e.until()+onlyIf(e.ended == 0, policerMemory)
		if isUnderWay && e.began <= firstDrop+l.latency() {
			bytes += e.size
		}
	}
	return policer.TransmissionTime(bytes) >= (p.endedAt-from)/2
}

// compareTimes checks that whatever the hosts observed over a plain link they observe in split mode too, and no later.
func (t *trial) compareTimes(plain *trial) {
	l, own := t.timelineOf(0), map[string]*event{}
	for _, e := range t.events {
		own[e.what] = e
	}
	isUnlucky := func(a *attempt) bool {
		return slices.ContainsFunc(a.parties[:], func(p *party) bool { return p.waitedSince != 0 && !p.wasLeft })
	}
	if slices.ContainsFunc(plain.attempts, isUnlucky) {
		return // A busy link has made a host give up, so the two runs differ in what the hosts have sent.
	}
	for _, want := range plain.events {
		e := own[want.what]
		if want.ended == 0 || e == nil || e.ended == 0 && e.observer().why != "" {
			continue
		}
		took := want.ended - want.began
		if a := e.sender.attempt; e.category == death && isMQTT(a.Dialect) && a.Keepalive > 0 {
			took = max(took, a.expiry()) // The hub answers the broker's TCP keepalives, because the client may be asleep.
		}
		limit := took + l.allowance(e)
		began := max(e.began, l.heldUntil(e.sender.attempt), l.predecessorEnd(e), onlyIf(e.isEnd(), l.lastPDU(e.sender)))
		if e.until()-began > limit {
			t.w.find(worseThanPlain, "%v; plain TCP took %v, which allows %v", e, want.ended-want.began, limit)
		}
	}
}

// predecessorEnd returns when the server has noticed the end of the connection whose ports the event's sender has reused, or
// zero. The old connection's reset follows its last bytes by 250 ms, and the new one waits for it.
func (l *timeline) predecessorEnd(e *event) (at time.Duration) {
	a := e.sender.attempt
	for _, earlier := range l.attempts {
		if endedAt := earlier.parties[serverRole].endedAt; earlier.serial < a.serial && earlier.addrs == a.addrs && endedAt <= a.accepted {
			at = max(at, min(endedAt, a.began+l.latency()))
		}
	}
	return at
}

// allowance returns how much longer than over a plain link an event may take.
func (l *timeline) allowance(e *event) time.Duration {
	// Anything may take one round trip and the gateways' own batching longer. A reset follows the last bytes by 250 ms.
	most := l.window(e) + 100*ms + l.Link.RTT() + l.Link.TransmissionTime(500) + onlyIf(e.isEnd(), 250*ms)
	// The messages that are under way together share the link in another order, and reach a slow reader closer
	// together.
	bytes := l.backlog(e.began, e.until()) * 5 / 4
	for _, other := range l.underWay(e.began, e.until()) {
		// The gateway never holds an urgent message, so each of its two writes may have a packet to itself.
		if h := other.sender.habits(); other.size > 0 && h.Urgent && h.WriteGap > 0 {
			bytes += 2 * tcpHeaders
		}
	}
	most += l.Link.TransmissionTime(bytes)
	most += l.duplication(e.began, e.until())
	burstBegan := e.began
	for _, other := range l.underWay(e.began, e.until()) {
		if other.size > 0 {
			burstBegan = min(burstBegan, other.began)
		}
	}
	if l.duplication(burstBegan, e.until()) > 0 { // The timeout behind the duplicates has also closed TCP's window.
		_, roundTrips := l.demand(e.began, e.until())
		most += roundTrips
	}
	if e.readyAt > e.began || e.ended == 0 {
		most += max(e.readyAt, onlyIf(e.ended == 0, e.observer().readyAt), e.began) - e.began
	}
	// A host that falls silent is noticed up to a minute later. A broker's keepalive runs from the hub's last ping.
	a := e.sender.attempt
	return most + onlyIf(e.category == death, max(minute, onlyIf(isMQTT(a.Dialect), a.parties[clientRole].pingedFor())))
}
