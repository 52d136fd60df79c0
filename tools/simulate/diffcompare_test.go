//go:build linux

package simulate

import (
	"math/bits"
	"slices"
	"time"
)

const worseThanPlain promise = "worse than over plain TCP"

// isComparable reports whether luck has played no part in a trial: nothing has failed during the sessions,
// and no packet was lost.
func (t *trial) isComparable() bool {
	hasChanges := slices.ContainsFunc(t.Servers, func(s serverSpec) bool { return s.At > 0 || s.Upstream })
	return len(t.Faults) == 0 && len(t.drops) == 0 && t.Sites == 1 && !t.SpareHub && !hasChanges
}

// compare checks that whatever the hosts observed over a plain link they observe in split mode too, and no later.
func (t *trial) compare(plain *trial) {
	l, own := t.timelineOf(0), map[string]*event{}
	for _, e := range t.events {
		own[e.what] = e
	}
	isUnlucky := func(a *attempt) bool {
		return slices.ContainsFunc(a.parties[:], func(p *party) bool { return p.waitedSince != 0 && !p.wasLeft })
	}
	if slices.ContainsFunc(plain.attempts, isUnlucky) || slices.ContainsFunc(t.attempts, isUnlucky) {
		return // A busy link has made a host give up. The invariants have judged that.
	}
	for _, want := range plain.events {
		e := own[want.what]
		if want.ended == 0 || e == nil || e.ended == 0 && e.observer().why != "" {
			continue
		}
		limit := want.ended - want.began + l.allowance(e)
		began := max(e.began, l.heldUntil(e.sender.attempt), onlyIf(e.isEnd(), l.lastPDU(e.sender)))
		if e.until()-began > limit {
			t.w.find(worseThanPlain, "%v; plain TCP took %v, which allows %v", e, want.ended-want.began, limit)
		}
	}
}

// allowance returns how much longer than over a plain link an event may take.
func (l *timeline) allowance(e *event) time.Duration {
	// Anything may take one round trip and the gateways' own batching longer. A reset follows the last bytes by 250 ms.
	most := l.window(e) + 100*ms + l.Link.RTT() + l.Link.TransmissionTime(500) + onlyIf(e.isEnd(), 250*ms)
	// The messages that are under way together share the link in another order, and reach a slow reader closer
	// together.
	bytes := l.backlog(e.began, e.until())
	most += l.Link.TransmissionTime(bytes*5/4) + time.Duration(l.extraRoundTrips(bytes))*l.Link.RTT()
	most += l.duplication(e.began, e.until())
	if e.readyAt > e.began || e.ended == 0 {
		most += max(e.readyAt, onlyIf(e.ended == 0, e.observer().readyAt), e.began) - e.began
	}
	// A host that falls silent is noticed up to a minute later. A broker's keepalive runs from the hub's last ping.
	a := e.sender.attempt
	return most + onlyIf(e.category == death, max(minute, onlyIf(isMQTT(a.Dialect), a.parties[clientRole].pingedFor())))
}

// extraRoundTrips returns how many more round trips than over a plain link a burst may take. A connection's credit
// doubles with each one, as a TCP window does. On a slow link, the congestion window takes the time that a full
// packet needs for a queue, and hardly grows at first.
func (l *timeline) extraRoundTrips(bytes int) int {
	const firstWindow, shortQueue = 5000, 12 * ms
	if l.Link.TransmissionTime(linkMTU) > shortQueue {
		return bytes / firstWindow
	}
	return bits.Len(uint(bytes / firstWindow))
}
