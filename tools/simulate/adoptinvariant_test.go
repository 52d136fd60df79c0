//go:build linux

package simulate

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// These are the invariants of adoption, beside wrongMessage and lost. Whatever they permit is listed in docs/routing.md.
const (
	repeated       promise = "a message arrives more often than it was sent"
	extraWill      promise = "a will without a listed event"
	longSilence    promise = "a device is silent for too long"
	failedAttempt  promise = "an attempt fails although a path works"
	displaced      promise = "an abandoned attempt displaces its successor"
	bareFIN        promise = "a TLS host sees a FIN that its peer has not sent"
	needlessDirect promise = "a device uses the direct path without a cause"
	staysDirect    promise = "a device does not return to the tunnel"
	wrongSource    promise = "the broker sees a wrong address"
	rulesRemoved   promise = "the site removes its rules"
)

// checkInvariants judges a run with gateways that has ended. The findings go to its world.
func (t *adoptionTrial) checkInvariants(control *adoptionRecord) {
	events := t.events()
	for i := range t.Devices {
		v := &deviceView{t, &t.Devices[i], i, control, events}
		for _, s := range t.sessionsOf(i) {
			v.checkSession(s)
		}
		v.checkAttempts()
		v.checkLosses()
		v.checkWills()
		v.checkSilence()
	}
	t.checkReturn(events)
}

// checkReturn checks that all devices are back in the tunnel in the end, and that no direct session has outlasted
// the time for that. If a device has landed on the direct path after a return, the site may wait for hours.
func (t *adoptionTrial) checkReturn(events []adoptionEvent) {
	for device := range t.Devices {
		if !t.isInTunnel(device) {
			t.w.find(staysDirect, "device %d, until %v", device, t.stopped)
		}
	}
	firstReturn := never
	for device := range t.Devices {
		firstReturn = slices.Min(append(t.returnsOf(device), firstReturn))
	}
	if slices.ContainsFunc(t.sessions, func(s *brokerSession) bool { return s.isDirect && s.attempt.began >= firstReturn }) {
		return
	}
	var deadline time.Duration
	for _, e := range events {
		deadline = max(deadline, e.recovered+t.fallbackTime()+returnDelay)
		if e.mayDivert() {
			deadline = max(deadline, t.memoryAfter(e, events))
		}
	}
	for _, s := range t.sessions {
		// After refusals, the other devices wait until the first has got through.
		limit := max(deadline, s.began+returnDelay) + minute + t.Devices[s.attempt.device].idleTime()
		if s.isDirect && s.firstEnd().ended > limit && !t.isHeld(s.attempt.device, s.began, events) {
			t.w.find(staysDirect, "%v has outlasted %v", s, limit)
		}
	}
}

func (v *deviceView) checkSession(s *brokerSession) {
	want := s.attempt.from
	if v.Broker.isRelayed() {
		want = netip.AddrPortFrom(v.hubAddr(), s.from.Port())
	}
	if !s.isDirect && s.from != want {
		v.w.find(wrongSource, "%v instead of %v in %v", s.from, want, s)
	}
	if s.isDirect && !v.mayBeDirect(s) {
		v.w.find(needlessDirect, "%v", s)
	}
	if v.isDisplaced(s) && !v.wasHeldUp(s.successor) {
		v.w.find(displaced, "%v is taken over by %v", s, s.successor)
	}
	if s.sawBareFIN && s.attempt.ended > s.ended {
		v.w.find(bareFIN, "the broker in %v", s)
	}
}

// isDisplaced reports whether an earlier attempt, or an abandoned copy of its own CONNECT, has taken over a session that
// its device still used.
func (v *deviceView) isDisplaced(s *brokerSession) bool {
	next := s.successor
	if next == nil || next.attempt.serial > s.attempt.serial || s.attempt.ended <= next.began {
		return false
	}
	return next.attempt != s.attempt || s.isDirect && !next.isDirect
}

// wasHeldUp reports whether a session's CONNECT has waited where the site cannot take it back: in a frozen hub, in a
// stalled link, or for the end of a gap on the direct path, as it does without gateways.
func (v *deviceView) wasHeldUp(s *brokerSession) bool {
	return v.anyEvent(func(e adoptionEvent) bool {
		if s.isDirect {
			return e.kind == coverageGap && e.overlaps(s.attempt.began, s.began)
		}
		keepsPackets := e.kind == hubFreezes || e.kind == tunnelStalls
		return keepsPackets && s.attempt.began <= e.from && e.to <= s.began && s.began <= e.to+v.latency()
	})
}

// isHeld reports whether the tunnel may have cost a device an attempt before a time. The site then leaves the device on
// the direct path for an hour or more. A gap looks like that only if the device hardly outlasts the tunnel's head start.
func (t *adoptionTrial) isHeld(device int, at time.Duration, events []adoptionEvent) bool {
	return slices.ContainsFunc(t.attemptsOf(device), func(a *deviceAttempt) bool {
		isLost := a.served == 0 || t.Devices[device].isHasty()
		return isLost && a.began < at && slices.ContainsFunc(events, func(e adoptionEvent) bool {
			mayMislead := e.mayDivert() || e.kind == coverageGap && t.Devices[device].Timeout < t.headStart()+t.handshakeTime()
			return mayMislead && e.affects(a.began, a.ended+t.latency())
		})
	})
}

// mayBeDirect reports whether the site had no rules when a session began, or a reason to avoid the tunnel.
func (v *deviceView) mayBeDirect(s *brokerSession) bool {
	from, to := s.attempt.began, s.began
	var lastStop time.Duration
	for _, e := range v.events {
		if e.kind.stopsSite() && e.from <= to {
			lastStop = e.from
		}
	}
	hasRules := slices.ContainsFunc(v.installations, func(at time.Duration) bool { return lastStop <= at && at < from })
	// The bytes of a device that has left must not wait for the tunnel to recover, or they would follow its next attempt.
	isFlushed := v.Pipelines && s.attempt.ended <= to && v.anyEvent(func(e adoptionEvent) bool { return e.kind == coverageGap && e.affects(from, to) })
	return !hasRules || isFlushed || v.isHeld(v.number, from, v.events) || v.anyEvent(func(e adoptionEvent) bool {
		return e.mayDivert() && !e.kind.stopsSite() && span{e.from, v.memoryAfter(e, v.events)}.overlaps(from, to)
	})
}

// checkAttempts checks that each attempt has been served, or has failed for a listed reason.
func (v *deviceView) checkAttempts() {
	var sacrificed *deviceAttempt // sacrificed is the last attempt that has shown the site a failure of the tunnel.
	for _, a := range v.attemptsOf(v.number) {
		if a.sawBareFIN && !v.brokerHasClosed(a) {
			v.w.find(bareFIN, "%v", a)
		}
		isServed := a.served != 0 && (!v.isHasty() || len(a.arrived) > 0)
		if isServed || a.ended >= v.stopped || v.meetsEvent(a) {
			continue
		}
		if sacrificed != nil && a.began < sacrificed.began+v.fallbackTime()+restartGrace { // The site has not decided yet.
			continue
		}
		isRemembered := sacrificed != nil && a.began < sacrificed.began+shortestMemory && !v.isForgotten(sacrificed, a)
		if isRemembered || !v.cannotFallBack(a) {
			v.w.find(failedAttempt, "%v", a)
		}
		if !v.hasOnlyRevealedOutage(a) {
			sacrificed = a
		}
	}
}

// hasOnlyRevealedOutage reports whether an attempt was the device's first during an outage, and has ended within the
// tunnel's head start. The site has then learnt nothing about the direct path.
func (v *deviceView) hasOnlyRevealedOutage(a *deviceAttempt) bool {
	return a.ended < a.began+v.headStart()+v.Link.RTT() && v.anyEvent(func(e adoptionEvent) bool {
		hasPredecessor := slices.ContainsFunc(v.attemptsOf(v.number), func(o *deviceAttempt) bool { return e.from < o.began && o.began < a.began })
		return e.kind.interruptsTunnel() && e.overlaps(a.began, a.began) && !hasPredecessor
	})
}

// isForgotten reports whether the site may have forgotten a failure between two attempts, because it has restarted or
// the tunnel has come back.
func (v *deviceView) isForgotten(first, second *deviceAttempt) bool {
	return v.anyEvent(func(e adoptionEvent) bool {
		return e.kind.interruptsTunnel() && span{e.to, e.recovered}.overlaps(first.began, second.ended)
	})
}

// brokerHasClosed reports whether the broker may have closed the connection of an attempt before the device did.
func (v *deviceView) brokerHasClosed(a *deviceAttempt) bool {
	isDuring := func(at time.Duration) bool { return a.began <= at && at <= a.ended }
	if a.served == 0 && slices.ContainsFunc(v.anonymousCloses, isDuring) {
		return true
	}
	return slices.ContainsFunc(a.sessions, func(s *brokerSession) bool { return isDuring(s.ended) })
}

// meetsEvent reports whether no path has worked during an attempt, or its own path has failed under it.
func (v *deviceView) meetsEvent(a *deviceAttempt) bool {
	from, to := a.began, a.ended+onlyIf(v.isHasty(), v.fallbackTime())
	return v.anyEvent(func(e adoptionEvent) bool {
		switch {
		case e.kind == brokerRestarts:
			return e.overlaps(from-v.latency(), to)
		case e.kind == coverageGap:
			return e.overlaps(from, to)
		case e.kind == hubRestarts, e.kind == siteRestarts:
			return span{e.from, min(e.to, e.from+v.latency()+stopTime)}.overlaps(from, to)
		}
		return !e.kind.isBan() && from <= e.from+v.latency() && e.from <= to
	})
}

// cannotFallBack reports whether the tunnel may have failed an attempt that the site could not move to the direct path.
// Either the device has not waited for that, or the broker's host has accepted more than a greeting.
func (v *deviceView) cannotFallBack(a *deviceAttempt) bool {
	return v.anyEvent(func(e adoptionEvent) bool {
		if !e.affects(a.began, a.ended+v.latency()) {
			return false
		}
		isImpatient := a.reason == endedByTimeout && v.Timeout < v.handshakeTime()+v.detourOf(e)
		return isImpatient || e.kind.swallows() && v.Pipelines && v.Broker.TLS == noTLS && !v.Broker.SpeaksFirst
	})
}

// checkLosses checks that a message is lost only with its connection, and one at QoS 1 not at all.
func (v *deviceView) checkLosses() {
	arrivals := v.arrivalsOf(v.number)
	for _, a := range v.attemptsOf(v.number) {
		isIntact := len(a.sessions) > 0 && slices.Contains([]endReason{endedByBye, endedByEndOfTest}, a.sessions[len(a.sessions)-1].reason)
		for _, n := range slices.Sorted(maps.Keys(a.sent)) {
			isKept := v.QoS > 0 && v.Kind == publishingDevice && n != birth
			if a.sent[n] <= v.stopped && (isIntact && a.arrived[n] == 0 || isKept && arrivals[n] == 0) {
				v.w.find(lost, "message %d, sent at %v on %v", n, a.sent[n], a)
			}
		}
	}
}
