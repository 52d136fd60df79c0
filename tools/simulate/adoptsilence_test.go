//go:build linux

package simulate

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// This file says how much longer than at the control site a device may be silent.

// checkSilence checks that each message which arrives at the control site also arrives with gateways, and hardly later.
// The exceptions are the messages that are due during a silence that an event permits.
func (v *deviceView) checkSilence() {
	silences := v.silences()
	arrivals, expected := v.arrivalsOf(v.number), v.control.arrivalsOf(v.number)
	for _, n := range slices.Sorted(maps.Keys(expected)) {
		due := v.due(v.deviceSpec, n)
		if due > v.stopped {
			break
		}
		limit, mayBeLost := expected[n]+v.latency(), false
		if v.Kind == sleepingDevice { // checkAttempts judges its attempts that have failed.
			limit, mayBeLost = v.deliveryLimit(n), true
		}
		limit += v.queueingTime(due, limit)
		for _, s := range silences {
			if s.overlaps(due, limit) {
				limit, mayBeLost = max(limit, s.to+v.latency()), true
			}
		}
		switch got := arrivals[n]; {
		case got == 0 && !mayBeLost:
			v.w.find(longSilence, "device %d has lost message %d of %v; it may be silent during %v", v.number, n, due, silences)
		case got > limit:
			v.w.find(longSilence, "message %d of device %d has arrived at %v instead of %v, and at %v in the control", n, v.number, got, limit, expected[n])
		}
	}
}

// queueingTime returns how long the link's queue may hold a packet between two times. Gateways that recover from an
// outage can fill it, and the direct path shares it.
func (v *deviceView) queueingTime(from, to time.Duration) time.Duration {
	recovers := v.anyEvent(func(e adoptionEvent) bool {
		return e.kind.interruptsTunnel() && span{e.to, e.recovered}.overlaps(from, to)
	})
	return onlyIf(recovers, v.Link.TransmissionTime(v.Link.Queue))
}

// deliveryLimit returns by when a sleeper's last attempt must have delivered a message.
func (v *deviceView) deliveryLimit(n int) (limit time.Duration) {
	for _, a := range v.attemptsOf(v.number) {
		if _, hasSent := a.sent[n]; hasSent {
			limit = a.began + v.handshakeTime() + v.latency() + v.detour(a.began, a.began+v.handshakeTime())
			limit = max(limit, v.releaseTime(a))
		}
	}
	return limit
}

// releaseTime returns by when the tunnel must deliver what a sleeper has left in it when it failed, or zero.
func (v *deviceView) releaseTime(a *deviceAttempt) (at time.Duration) {
	for _, e := range v.events {
		isLeftBehind := e.kind.holdsTunnel() && a.began <= e.from && e.from <= a.ended+v.latency()
		at = max(at, onlyIf(isLeftBehind, e.from+v.stallOf(e)))
	}
	return at
}

// detour returns the longest detour of the events between two times.
func (v *deviceView) detour(from, to time.Duration) (longest time.Duration) {
	for _, e := range v.events {
		longest = max(longest, onlyIf(e.affects(from, to), v.detourOf(e)))
	}
	return longest
}

// silences returns the times during which the device may be silent. If an event begins during the silence of an earlier
// one, their times add up.
func (v *deviceView) silences() (all []span) {
	events := slices.Clone(v.events)
	for _, at := range append(v.returnsOf(v.number), v.Begin) {
		events = append(events, adoptionEvent{span: span{at, at}, kind: deviceConnects})
	}
	slices.SortStableFunc(events, func(a, b adoptionEvent) int { return cmp.Compare(a.from, b.from) })
	var until time.Duration
	for _, e := range events {
		if e.kind.isBan() { // The device meets it only when it connects.
			continue
		}
		until = max(until, e.from, v.controlRecovery(e)) + v.silenceOf(e)
		until += v.reconnectTime(e.from, until)
		all = append(all, span{e.from, until})
	}
	return all
}

// controlRecovery returns when the device's first message after a shared fault has arrived at the control site.
func (v *deviceView) controlRecovery(e adoptionEvent) time.Duration {
	if !e.kind.isShared() {
		return 0
	}
	if v.Kind == sleepingDevice {
		return e.to
	}
	first := v.control.stopped
	for _, at := range v.control.arrivalsOf(v.number) {
		if at >= e.to {
			first = min(first, at)
		}
	}
	return first
}

// silenceOf returns how long after an event the device's connection may carry nothing, without having been reset.
// For a shared fault, the time counts from the recovery of the control.
func (v *deviceView) silenceOf(e adoptionEvent) time.Duration {
	switch {
	case e.kind == coverageGap:
		return v.stallOf(e) - e.length()
	case e.kind == hubRestarts && v.Split:
		return v.latency()
	case e.kind.holdsTunnel(), e.kind.stopsHub():
		meetsGap := v.anyEvent(func(o adoptionEvent) bool { return o.kind == coverageGap && o.affects(e.from, e.to) })
		eviction := onlyIf(e.kind != hubRestarts, v.noticeTime(v.deviceSpec, e.kind)) + v.evictionTime() + onlyIf(meetsGap, slowProbeGrace)
		return min(eviction, v.stallOf(e), v.connectionLeft(e.from)+v.latency())
	case e.kind == siteCrashes, e.kind == rulesInstalled: // The device finds out when it next sends, or gives a handshake up.
		return min(max(v.idleTime(), v.Timeout), v.connectionLeft(e.from)) + v.latency()
	}
	return v.latency()
}

// connectionLeft returns how much longer the device has kept the connection that it had at a time.
func (v *deviceView) connectionLeft(at time.Duration) time.Duration {
	for _, a := range v.attemptsOf(v.number) {
		if a.began <= at && at <= a.ended {
			return a.ended - at
		}
	}
	return 0
}

// reconnectTime returns how long the device may take to be served again after a time. That is zero if it has stayed
// connected since an earlier one. An impatient device needs a second attempt once the site has chosen the path.
func (v *deviceView) reconnectTime(from, to time.Duration) time.Duration {
	pause, hasConnected := v.Retry, false
	for _, a := range v.attemptsOf(v.number) {
		if (span{a.began - a.pause, cmp.Or(a.served, a.ended)}).overlaps(from, to+v.fallbackTime()) {
			pause, hasConnected = max(pause, a.pause), true
		}
	}
	if !hasConnected {
		return 0
	}
	detour := v.detour(from, to+pause+v.handshakeTime())
	attempt := pause + v.handshakeTime() + v.latency()
	meetsGap := v.anyEvent(func(e adoptionEvent) bool { return e.kind == coverageGap && e.overlaps(from, to) })
	// The SYNs of an attempt that has begun during a gap back off.
	return onlyIf(meetsGap, v.Timeout/2) + attempt + detour + onlyIf(detour > v.latency(), attempt)
}
