package congestion

import (
	"math"
	"time"
)

const (
	// Loss is heavy once more than one byte in heavyLoss has been lost, by a margin of lossMargin bytes.
	heavyLoss  = 10
	lossMargin = 3 * fullPacket
	// policerMemory is for how long after heavy loss a policer is assumed.
	policerMemory = time.Minute
	// policedGrowth limits the growth in each round during that time.
	policedGrowth = 1.07

	// These are CUBIC's constants, in packets and seconds (RFC 9438 sections 4.3, 4.6 and 5.1).
	cubicBeta  = 0.7
	cubicAlpha = 3 * (1 - cubicBeta) / (1 + cubicBeta)
	cubicC     = 0.4
)

// A backoff distinguishes congestion from random loss. It reduces the window on
// congestion as CUBIC does (RFC 9438), so that competing TCP flows keep their
// share.
//
// A loss counts as congestion if it coincides with queueing delay, however
// short, because CoDel drops packets before a long queue forms. A policer has
// no queue, so only heavy loss reveals it. For a while after that, every loss
// counts, until the window has left most of the link to other flows. Any other
// loss is treated as random.
type backoff struct {
	excess int // excess is by how many bytes the recent losses exceed one in heavyLoss.

	policed      bool // policed is set if the last round ended before policedUntil.
	repeated     bool // repeated is set if its loss was heavy although a policer was already assumed.
	severe       bool // severe is set once repeated loss has taken three quarters of a round, as no queue does.
	policedUntil time.Time
	policedShare float64 // policedShare is a third of the window that got through the policer.

	reduced    time.Time // reduced is when the last congestion ended a round, or zero.
	peak, from float64   // The window was reduced from peak, and grows again starting at from.
	reno       float64   // reno is the window that NewReno would have reached.
}

// expire forgets a policer that has caused no heavy loss for policerMemory. It reports, once, that the
// policer may have been lifted, because it has caused no congestion at all for that long.
func (b *backoff) expire(now time.Time) (mayBeLifted bool) {
	b.policed = now.Before(b.policedUntil)
	b.severe = b.severe && b.policed
	mayBeLifted = !b.policedUntil.IsZero() && now.Sub(b.reduced) > policerMemory
	if mayBeLifted {
		b.policedUntil = time.Time{}
	}
	return mayBeLifted
}

// congested reports whether the losses of a round mean congestion. The argument
// used is the round's bytes in flight.
func (b *backoff) congested(now time.Time, r round, used float64) bool {
	b.excess = max(b.excess+r.lost-r.bytes/heavyLoss, 0)
	isHeavy := b.excess > lossMargin
	b.repeated = isHeavy && b.policed
	if isHeavy {
		b.excess = 0
		b.policed = true
		b.severe = b.severe || (b.repeated && r.lost > max(3*r.bytes, lossMargin))
		b.policedUntil = now.Add(policerMemory)
		b.policedShare = used * r.delivered() / 3
		return true
	}
	return r.lost > 0 && (r.lostInQueue || (b.policed && used > b.policedShare))
}

// reduce returns the new window after congestion with used bytes in flight.
func (b *backoff) reduce(now time.Time, r round, used float64) float64 {
	b.reduced = now
	b.peak = used * max(r.delivered(), 0.5)
	b.from = max(b.peak*cubicBeta, used/2)
	if b.repeated {
		// Halving has not helped. A throttled SIM has a hundredth of its former rate.
		b.from = min(b.from, max(used*r.delivered(), fullPacket))
	}
	b.reno = b.from
	return b.from
}

// ceiling returns the largest window after a round of the given size without congestion.
func (b *backoff) ceiling(now time.Time, size float64) float64 {
	if b.reduced.IsZero() {
		return maxWindow
	}
	b.reno += cubicAlpha * fullPacket
	if b.policed {
		// A policer drops TCP's bursts and spares paced packets, so this window sees fewer losses
		// than a TCP flow beside it. It makes up for that by growing no faster than NewReno. A TCP flow
		// of a few packets waits for a timeout after most losses, and grows more slowly still.
		return min(b.reno, size*policedGrowth, maxWindow)
	}
	t := now.Sub(b.reduced).Seconds() - math.Cbrt((b.peak-b.from)/fullPacket/cubicC)
	cubic := b.peak + cubicC*t*t*t*fullPacket
	return min(max(cubic, b.reno), maxWindow)
}
