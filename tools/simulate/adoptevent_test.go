//go:build linux

package simulate

import (
	"cmp"
	"slices"
	"time"
)

// This file turns the faults of a run into events, and says what each may do to a device.

// isShared reports whether the fault also affects a site without gateways.
func (k incidentKind) isShared() bool { return k == coverageGap || k == brokerRestarts }

func (k incidentKind) isBan() bool {
	return k == brokerRefusesHub || k == brokerDropsHub || k == brokerLimitsHub || k.swallows()
}

// swallows reports whether the broker's host accepts bytes that the broker never processes.
func (k incidentKind) swallows() bool { return k == brokerClosesHub || k == brokerIgnoresHub }

// holdsTunnel reports whether the tunnel carries nothing for a while, although both gateways keep their connections.
func (k incidentKind) holdsTunnel() bool {
	return k == tunnelBlocked || k == tunnelStalls || k == hubFreezes
}

func (k incidentKind) stopsHub() bool  { return k == hubCrashes || k == hubRestarts }
func (k incidentKind) stopsSite() bool { return k == siteCrashes || k == siteRestarts }

func (k incidentKind) interruptsTunnel() bool {
	return k == coverageGap || k.holdsTunnel() || k.stopsHub() || k.stopsSite()
}

// These events are no faults.
const (
	rulesInstalled incidentKind = "site installs its rules" // It resets the direct connections that it finds.
	deviceConnects incidentKind = "device connects"         // It has just begun, or has been reset to return to the tunnel.
)

// An adoptionEvent is a fault as it has happened.
type adoptionEvent struct {
	span
	kind incidentKind
	// outage is how long the tunnel had been interrupted by the end of the fault, also by earlier faults.
	outage time.Duration
	// recovered is by when the tunnel must work again.
	recovered time.Duration
	// splitsRace is set if a broker has started just after a device's SYN, perhaps between the attempts on the two paths.
	splitsRace bool
}

func (e adoptionEvent) length() time.Duration { return e.to - e.from }

// affects reports whether the event or the recovery from it overlaps two times.
func (e adoptionEvent) affects(from, to time.Duration) bool {
	return span{e.from, e.recovered}.overlaps(from, to)
}

// events returns the events of a run that has ended, sorted by their beginning.
func (t *adoptionTrial) events() (all []adoptionEvent) {
	for _, f := range t.w.past {
		all = append(all, adoptionEvent{span: span{f.at, f.end()}, kind: incidentKind(f.name), recovered: f.end()})
	}
	for _, at := range t.installations {
		all = append(all, adoptionEvent{span: span{at, at}, kind: rulesInstalled, recovered: at})
	}
	slices.SortFunc(all, func(a, b adoptionEvent) int { return cmp.Compare(a.from, b.from) })
	var outage span // outage covers a row of interruptions, each of which begins before the recovery from the others.
	for i := range all {
		e := &all[i]
		e.splitsRace = e.kind == brokerRestarts && slices.ContainsFunc(t.attempts, func(a *deviceAttempt) bool {
			return a.began <= e.to && e.to <= min(a.began+t.latency(), a.ended) && a.hasConnected
		})
		if !e.kind.interruptsTunnel() {
			continue
		}
		if e.from > outage.to {
			outage.from = e.from
		}
		e.outage = e.to - outage.from
		e.recovered = e.to + t.recoveryTime(e.outage)
		if outage.from < e.from { // The fault may have interrupted a handshake of the gateways, which then backs off.
			e.recovered += min(2*e.length(), 3*minute) + 24*t.Link.RTT()
		}
		outage.to = max(outage.to, e.recovered)
	}
	return all
}

// mayDivert reports whether an event may make the tunnel fail a connection that the direct path serves. After a gap,
// the gateways notice the link's return within a tenth of its length, so only a long one outlasts the site's patience.
func (e adoptionEvent) mayDivert() bool {
	switch e.kind {
	case coverageGap:
		return e.outage > 40*sec || e.outage > e.length()
	case brokerRestarts:
		return e.splitsRace
	case rulesInstalled:
		return false
	}
	return true
}

// memoryAfter returns until when a site may remember the failures that an event causes. The time doubles with
// each failure, so it is at most a minute longer than the time since the first.
func (c *adoptionCase) memoryAfter(e adoptionEvent, all []adoptionEvent) time.Duration {
	first := all[slices.IndexFunc(all, adoptionEvent.mayDivert)].from
	last := e.recovered + c.detourOf(e)
	return last + min(shortestMemory+last-first, longestMemory)
}

// detourOf returns how much longer than without gateways a device may take to connect during an event.
func (c *adoptionCase) detourOf(e adoptionEvent) time.Duration {
	switch e.kind {
	case rulesInstalled, brokerRestarts:
		return c.latency()
	case hubRestarts:
		return c.fallbackTime() + restartGrace
	case coverageGap:
		return c.fallbackTime() + patienceAfterGap
	}
	return c.fallbackTime()
}

// A deviceView has what the events of a run may do to one device.
type deviceView struct {
	*adoptionTrial
	*deviceSpec
	number  int
	control *adoptionRecord
	events  []adoptionEvent
}

func (v *deviceView) anyEvent(match func(adoptionEvent) bool) bool {
	return slices.ContainsFunc(v.events, match)
}

// crossesLink reports whether a TCP connection of the device may have crossed the link between two times, on the direct
// path or in packet mode. After an outage, it waits for its next retransmission.
func (v *deviceView) crossesLink(from, to time.Duration) bool {
	return !v.Split || slices.ContainsFunc(v.sessionsOf(v.number), func(s *brokerSession) bool {
		return s.isDirect && span{s.attempt.began, max(s.ended, s.attempt.ended)}.overlaps(from, to)
	})
}

// stallOf returns how long an event may hold up a connection that survives it.
func (v *deviceView) stallOf(e adoptionEvent) time.Duration {
	stall := e.recovered - e.from + v.latency()
	backsOff := v.crossesLink(e.from, e.recovered) || v.Carriers[0] == "tls"
	return stall + onlyIf(backsOff, min(stall, 2*minute))
}
