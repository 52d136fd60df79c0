package beat

import "time"

// exchangeCost is what a frame and its acknowledgement cost, in units of a beat that only joins such a frame.
const exchangeCost = 32

// Beats must cost startMargin times as much as the heartbeat to get a pace, and keepMargin times to keep it. The margins
// pay for the hints, and for a heartbeat over TCP, which takes a third packet. They differ so that a pace does not flap.
const startMargin, keepMargin = 1.5, 1.25

// A Load counts what the beats of all hosts at one end of a link would cost if they crossed it. Beats stay off the link
// only if that exceeds the cost of the gateways' own heartbeat. The zero value is ready for use.
type Load struct {
	sent frameCost
	// received estimates the other gateway's Load from the beats that arrive or are repeated. It only explains crossings.
	received frameCost
}

// Add counts a beat that waits, or would wait, for the given time before it crosses.
func (l *Load) Add(now, wait time.Duration) { l.sent.add(now, wait) }

// addReceived counts a beat of a host at the other end. Beats that come together have shared a frame.
func (l *Load) addReceived(now time.Duration) { l.received.add(now, minQuiet) }

// A frameCost sums the cost of the beats in one direction.
type frameCost struct {
	cost     int64
	leavesAt time.Duration // leavesAt is when the frame with the latest beat would leave.
}

func (f *frameCost) add(now, wait time.Duration) {
	if now < f.leavesAt {
		f.cost++
		f.leavesAt = min(f.leavesAt, now+wait)
		return
	}
	f.cost += exchangeCost
	f.leavesAt = now + wait
}

// usageDecay is the weight that a usage keeps with each further period.
const usageDecay = 0.75

// A usage is the cost of beats in recent periods, and the length of those, as decaying sums. A single period would
// mislead if hosts skip a beat after each message.
type usage struct{ cost, seconds float64 }

// extend returns the usage after a further period.
func (u usage) extend(cost int64, period time.Duration) usage {
	return usage{cost: u.cost*usageDecay + float64(cost), seconds: u.seconds*usageDecay + period.Seconds()}
}

// pays reports whether the beats are margin times as expensive as a heartbeat at the given interval.
func (u usage) pays(heartbeat time.Duration, margin float64) bool {
	return u.cost*heartbeat.Seconds() >= margin*exchangeCost*u.seconds
}
