//go:build linux

package simulate

import "time"

// This file lists the events that may add a will.

// A permit allows one will of a device whose connection breaks during its span.
type permit struct {
	span
	covers func(*brokerSession) bool
}

// permitsOf returns the wills that an event may cause.
func (v *deviceView) permitsOf(e adoptionEvent) []permit {
	from := e.from - v.handshakeTime()
	// existed reports whether the device had begun the connection by a time.
	existed := func(s *brokerSession, at time.Duration) bool { return s.attempt.began <= at+v.latency() }
	switch {
	case e.kind == coverageGap:
		return v.permitsOfGap(e)
	case e.kind == brokerRestarts: // The broker may refuse one of the two paths.
		return nil
	case e.kind.holdsTunnel():
		return []permit{{span{from, e.from + v.stallOf(e)}, func(s *brokerSession) bool {
			mayBeEvicted := e.recovered-e.from > v.outageGrace()
			return !s.isDirect && (mayBeEvicted || s.attempt.served == 0 || v.hasTimedOut(s, e))
		}}}
	case e.kind.stopsHub():
		return []permit{{span{from, never}, func(s *brokerSession) bool { return !s.isDirect && existed(s, e.to) }}}
	case e.kind.stopsSite():
		return []permit{{span{from, never}, func(s *brokerSession) bool { return existed(s, min(e.to, e.from+drainLimit)) }}}
	case e.kind == rulesInstalled:
		return []permit{{span{from, never}, func(s *brokerSession) bool { return s.isDirect && existed(s, e.from) }}}
	}
	return nil
}

// hasTimedOut reports whether a host has given up a session because an event has held it up for too long.
func (v *deviceView) hasTimedOut(s *brokerSession, e adoptionEvent) bool {
	tolerance := v.tolerance(v.deviceSpec)
	if s.attempt.served == 0 || v.Kind == sleepingDevice {
		tolerance = min(tolerance, v.Timeout-v.handshakeTime())
	}
	return s.firstEnd().reason != endedByNetwork && v.stallOf(e) >= tolerance
}

// permitsOfGap allows the wills that the control has during a gap. Without any, it allows one if a host's own timeout
// has expired while the gateways recovered, or because its packets have met the gap at another moment.
func (v *deviceView) permitsOfGap(e adoptionEvent) []permit {
	during := span{e.from - v.handshakeTime(), e.from + v.stallOf(e)}
	one := permit{during, func(s *brokerSession) bool { return v.hasTimedOut(s, e) }}
	var all []permit
	for _, s := range v.control.willsOf(v.number) {
		if at := s.firstEnd().ended; during.overlaps(at, at) {
			all = append(all, one)
		}
	}
	if len(all) == 0 {
		return []permit{one}
	}
	return all
}

// checkWills checks that each will has a permit of its own, or is a return to the tunnel.
func (v *deviceView) checkWills() {
	var returns []time.Duration
	var permits []permit
	for _, e := range v.events {
		permits = append(permits, v.permitsOf(e)...)
	}
	holders := make([]*brokerSession, len(permits))
	// assign finds a permit for a will, and moves earlier wills to other permits if it must (Kuhn's algorithm).
	var assign func(s *brokerSession, tried map[int]bool) bool
	assign = func(s *brokerSession, tried map[int]bool) bool {
		for i, p := range permits {
			at := s.firstEnd().ended
			if tried[i] || !p.overlaps(at, at) || !p.covers(s) {
				continue
			}
			tried[i] = true
			if holders[i] == nil || assign(holders[i], tried) {
				holders[i] = s
				return true
			}
		}
		return false
	}
	for _, s := range v.willsOf(v.number) {
		switch {
		case s.firstEnd().ended >= v.stopped+lastDelivery:
		case v.wasTooImpatient(s.attempt), v.isDisplaced(s) && v.wasHeldUp(s.successor):
		case assign(s, map[int]bool{}):
		case v.mayBeReturn(s, returns):
			returns = append(returns, s.firstEnd().ended)
		default:
			v.w.find(extraWill, "%v; the control has %d", s, len(v.control.willsOf(v.number)))
		}
	}
}

// wasTooImpatient reports whether a device has given an attempt up before the site could choose its path. The CONNECT
// may still arrive. checkAttempts limits the number of such attempts.
func (v *deviceView) wasTooImpatient(a *deviceAttempt) bool {
	return a.served == 0 && a.reason == endedByTimeout && len(a.sessions) == 1 && v.cannotFallBack(a)
}

// mayBeReturn reports whether the site may have reset a session to bring its device back into the tunnel.
func (v *deviceView) mayBeReturn(s *brokerSession, earlier []time.Duration) bool {
	end := s.firstEnd()
	if !s.isDirect || end.ended < s.attempt.began+returnDelay { // checkSession judges why the session was direct.
		return false
	}
	if len(earlier) == 0 {
		return true
	}
	last := earlier[len(earlier)-1]
	return end.ended >= last+returnSpacing || v.anyEvent(func(e adoptionEvent) bool { return e.kind.stopsSite() && e.overlaps(last, end.ended) })
}
