package congestion

import (
	"math"
	"time"
)

const (
	// fullPacket is the size of a full QUIC packet over IPv6.
	fullPacket = 1248
	// initialWindow matches quic-go's. It limits a window that traffic has not
	// yet filled.
	initialWindow = 32 * fullPacket
	// restartWindow is the most that is sent into a new path at once (RFC 9002 section 7.2).
	restartWindow = 10 * fullPacket
	// queuedWindow is the minimum window after loss at a bottleneck with a queue,
	// as in TCP.
	queuedWindow = 2 * fullPacket
	// minWindow is less than a packet, since one packet per round trip can exceed
	// a policer's rate. Pacing enforces such a window.
	minWindow = fullPacket / 8
	// On a short path even that exceeds a throttled SIM's rate. The window may then fall to minRate, in bytes
	// per second, but not below tinyWindow, from which policedGrowth still adds a byte.
	minRate    = 1600
	tinyWindow = 16
	// maxWindow is as much as the history can hold.
	maxWindow = maxPackets * fullPacket
	// targetDelay is how long a standing queue at the bottleneck may be. It keeps the link
	// busy while an acknowledgement is delayed.
	targetDelay = maxAckDelay
	// cautionRounds is how many round trips without a queue restore exponential growth.
	cautionRounds = 6
	// drainInterval is the least number of round trips between two drains.
	drainInterval = 8
	// maxDrainInterval forces a drain, because a self-inflicted queue can hide a
	// drop in the base delay.
	maxDrainInterval = 128
	// drainRounds limits a drain. Sparse traffic ignores the window and can keep the path
	// from ever being empty.
	drainRounds = 2
	// gentleRounds is how many round trips without a queue let a transfer double its rate again.
	gentleRounds = 12
	// searchRounds replaces gentleRounds after a burst has caused loss.
	searchRounds = 3 * gentleRounds
	// hintRounds replaces gentleRounds after a transient queue, which a busy host
	// can also cause.
	hintRounds = 8
	// codelTarget is the queue that CoDel allows, unless one packet takes longer (RFC 8289 section 4.4).
	codelTarget = 5 * time.Millisecond
)

// A window finds how many bytes in flight fill the path without building a queue. It only
// ever restricts the transport's congestion control, which fills any buffer until it overflows.
//
// Once per round trip the size is scaled by the ratio of the desired to the measured delay,
// as in FAST TCP. Delay from other traffic or a longer route would starve such a sender. So
// when throughput falls, the window closes for a moment to measure the delay that remains,
// as in BBR's ProbeRTT. A [backoff] adds the reaction to loss.
type window struct {
	size     int
	tested   bool
	base     time.Duration // base is the round trip without a queue of our own.
	caution  int           // caution slows growth after a queue was seen.
	gentle   int           // gentle is for how many more rounds a transfer counts as close to the link's rate.
	shortest time.Duration // shortest is the least round trip of the path.
	backoff  backoff
	shrunk   bool // shrunk is set if the last round's losses reduced the size.
	hasQueue bool // hasQueue is set if the last round was self-clocked.
	round    round

	jitter   time.Duration    // jitter is the mean difference between unloaded round trips.
	unloaded [2]time.Duration // unloaded is the latest of them, for small and large packets.

	rate       float64 // rate is the smoothed throughput in bytes per second.
	lastRate   float64 // lastRate is that of the last round alone.
	bestRate   float64 // bestRate is the highest recent value of rate.
	draining   bool
	sinceDrain int // sinceDrain counts rounds since the last drain began.
}

// A round collects the samples of one round trip.
type round struct {
	start          time.Time
	samples, bytes int
	lost           int           // lost counts the bytes that were lost, outages excluded.
	lostInQueue    bool          // lostInQueue is set if the path had a queue at one of those losses.
	paced          bool          // paced is set if transfer datagrams were acknowledged.
	most           time.Duration // most is the longest of their round trips.
	excess         time.Duration // excess is the amount by which most exceeds the path's minimum RTT.
	wait           time.Duration // wait is how long their acknowledgements were held and queued.
	least, sum     time.Duration
	peak           int // peak is the most bytes in flight.
}

// delivered returns the fraction of the round's bytes that arrived. It leaves out one lost packet,
// which would be most of a small round.
func (r round) delivered() float64 {
	if r.lost <= fullPacket {
		return 1
	}
	return float64(r.bytes) / float64(r.bytes+r.lost-fullPacket)
}

// followEstimate takes the size and the rate from the estimated capacity, in bytes per second, until traffic has
// used the window. The first round starts on an empty path, so its own rate understates the link's.
func (w *window) followEstimate(rate int) {
	if !w.tested && rate > 0 {
		w.size = int(min(float64(rate)*(w.base+targetDelay).Seconds()+fullPacket, initialWindow))
		w.lastRate = float64(rate)
	}
}

// limit returns the value of Path.Window.
func (w *window) limit() int {
	if w.draining {
		return smallPacket
	}
	return w.size
}

// pace returns the value of Path.Pace. Close to the link's rate, the window is
// spread over the whole time until its acknowledgement, so that the bottleneck
// need not buffer bursts.
func (w *window) pace(p Path) int {
	if p.RTT == 0 {
		return 0
	}
	spread := p.RTT / 2
	if w.gentle > 0 {
		spread = p.LatestRTT + p.ReceiptInterval()
	}
	return int(min(max(float64(w.size)/spread.Seconds(), 1), math.MaxInt32))
}

// arrived processes a round-trip sample. The caller has added the delivered bytes to the round.
func (w *window) arrived(now time.Time, p record, rtt time.Duration) {
	r := &w.round
	if w.size == 0 {
		w.size = initialWindow
	}
	if w.base == 0 {
		w.base = rtt
		w.shortest = rtt
	}
	w.shortest = min(w.shortest, rtt)
	if p.ahead <= smallPacket {
		w.rebase(rtt, p.Size)
	}
	if r.samples == 0 || rtt < r.least {
		r.least = rtt
	}
	r.samples++
	r.sum += rtt
	r.peak = max(r.peak, p.ahead+p.Size)
	if !p.sent.Before(r.start) {
		w.adjust(now, *r)
		*r = round{start: now}
	}
}

// slowStart grows the window with each receipt of a transfer that has not met the link's limit yet (RFC 5681
// section 3.1). A round's samples describe the window of the round before, so the steps at the end of each
// round would double it only in every second one. A passing queue shows that the rate, in bytes per second,
// is the link's capacity.
func (w *window) slowStart(acked, rate int) {
	r := w.round
	hasMetLimit := w.caution > 0 || w.gentle > 0 || w.draining || r.lost > 0 || !w.backoff.reduced.IsZero()
	if hasMetLimit || r.samples == 0 || r.least >= w.base+w.target()/2 {
		return
	}
	size := float64(min(w.size+acked, 2*r.peak, maxWindow))
	if w.hintsAtQueue(r) {
		size = min(size, float64(rate)*w.base.Seconds())
	}
	if int(size) > w.size {
		w.size = int(size)
		w.tested = true
	}
}

// target returns how long a standing queue may be.
func (w *window) target() time.Duration { return max(targetDelay, w.noise()) }

// noise returns how far jitter alone can move a round trip from the base.
func (w *window) noise() time.Duration { return 3 * w.jitter }

// rebase records a round trip that had no queue of our own in it.
func (w *window) rebase(rtt time.Duration, size int) {
	previous := &w.unloaded[min(size/smallPacket, 1)]
	if *previous > 0 {
		w.jitter += (min((rtt-*previous).Abs(), rtt, *previous) - w.jitter) / 4
	}
	step := rtt - w.base
	if step.Abs() < w.noise() {
		step /= 4
	}
	w.base += step
	*previous = rtt
	w.draining = false
}

// adjust resizes the window at the end of a round.
func (w *window) adjust(now time.Time, r round) {
	mean := r.sum / time.Duration(r.samples)
	if mean+w.noise() < w.base/2 {
		// The route has changed. That is not jitter, and the base must be measured again.
		clear(w.unloaded[:])
		w.sinceDrain = maxDrainInterval
	}
	if r.paced && r.samples >= 3 {
		// A handshake on a slow uplink looks like jitter. Real jitter also shows
		// under load.
		w.jitter = min(w.jitter, r.excess/2)
	}
	w.base = min(w.base, mean+w.noise())
	if w.backoff.expire(now) {
		w.size = max(w.size, queuedWindow) // A smaller window would need seconds to find the link's rate.
	}
	w.hasQueue = w.selfClocked(r)
	w.sinceDrain++
	if w.draining && w.sinceDrain > drainRounds {
		w.base = r.least
		w.draining = false
		return
	}
	unused := r.peak < w.size/2 || (!w.tested && r.peak < w.size)
	transferLost := r.paced && r.lost > 0
	if w.draining || (unused && !transferLost) {
		return // A window that was not used has not been tested (RFC 7661).
	}
	used := float64(min(w.size, r.peak))
	rate := float64(r.bytes) / max(now.Sub(r.start), mean).Seconds()
	capacity := max(rate, w.lastRate)
	w.rate += (rate - w.rate) / 4
	w.lastRate = rate
	w.tested = true
	w.bestRate = max(w.bestRate, w.rate)
	target := w.target()
	if w.shrunk { // This round's packets were sent before the reduction.
		w.shrunk = false
		return
	}
	if w.backoff.congested(now, r, used) {
		w.shrink(now, r, used)
		return
	}
	ceiling := int(w.backoff.ceiling(now, float64(w.size)))
	if w.selfClocked(r) {
		ceiling = max(ceiling, queuedWindow)
	}
	if ceiling < 2*w.size {
		w.gentle = gentleRounds
	}
	delay := mean
	if w.caution == 0 || w.sinceDrain < drainInterval/2 || r.paced {
		delay = r.least // A window that opens quickly sends a burst, which queues briefly on any link.
	}
	if delay < w.base+target/2 {
		w.caution = max(w.caution-1, 0)
		grown := used + max(used/float64(int(1)<<w.caution), fullPacket/2)
		if r.paced {
			grown = min(grown, w.pacedGrowth(r, used))
		} else if queued := mean - w.base; queued > target {
			// The time that a burst took to drain shows how much the path can hold.
			grown = min(grown, float64(r.peak)/2*float64(w.base+target)/float64(queued))
		}
		w.size = min(max(w.size, int(grown)), ceiling)
		return
	}
	w.caution = cautionRounds
	var size float64
	if r.paced {
		// The link was busy, so a transfer's delivery rate is its capacity.
		size = capacity * (w.base + r.wait + target).Seconds()
		w.gentle = gentleRounds
	} else {
		scale := min(float64(w.base+target)/float64(delay), 2)
		// A change shows only in the round after next, so full steps would oscillate. A large
		// excess is still removed at once.
		size = used * min((1+scale)/2, 1.25*scale)
	}
	w.size = min(max(int(size)+fullPacket/4, fullPacket), ceiling)
	starved := w.rate < w.bestRate*3/4 && delay > w.base+target
	if (starved && w.sinceDrain >= drainInterval) || w.sinceDrain >= maxDrainInterval {
		w.bestRate = w.bestRate / 2
		w.draining = true
		w.sinceDrain = 0
	}
}

// shrink reduces the window after congestion.
func (w *window) shrink(now time.Time, r round, used float64) {
	least := min(max(int(minRate*w.base.Seconds()), tinyWindow), minWindow)
	if w.selfClocked(r) {
		least = min(w.size, queuedWindow)
	}
	w.size = max(int(w.backoff.reduce(now, r, used)), least)
	bursty := r.paced && w.gentle == 0
	w.caution = cautionRounds
	w.gentle = gentleRounds
	w.shrunk = true
	if bursty { // Bursts overflow a buffer below the link's rate, so keep probing with even pacing.
		w.backoff = backoff{}
		w.gentle = searchRounds
	}
}

// selfClocked reports whether the bottleneck has a queue, from any flow.
// Queueing delay then slows even the smallest window, whereas a policer adds no
// delay. Another flow's queue also looks like jitter, so jitter is allowed for only after losses that no queue causes.
func (w *window) selfClocked(r round) bool {
	limit := w.shortest * 5 / 4
	if w.backoff.severe {
		limit += w.noise()
	}
	return r.least > limit
}

// isPoliced reports whether heavy loss has lately come from a bottleneck without a queue.
func (w *window) isPoliced() bool { return w.backoff.policed && !w.hasQueue }

// queued reports whether a round trip shows a queue at which CoDel would drop packets.
func (w *window) queued(rtt time.Duration) bool {
	target := max(codelTarget, Path{Rate: int(w.bestRate)}.TransmitTime(fullPacket))
	return rtt > w.base+w.noise()+target
}

// lose adds lost bytes to the round. The round trip is that of a packet which arrived after them, or zero.
func (w *window) lose(bytes int, rtt time.Duration) {
	if bytes > 0 {
		w.round.lost += bytes
		w.round.lostInQueue = w.round.lostInQueue || w.queued(rtt)
	}
}

// restart forgets what was learnt about a path that is no longer used (RFC 9000 section 9.4).
func (w *window) restart(now time.Time) {
	*w = window{size: min(w.size, restartWindow), tested: w.tested, jitter: w.jitter, round: round{start: now}}
}

// pacedGrowth returns the largest size after a round of a transfer without a standing queue. The
// first sign of a queue suspends the doubling, as in HyStart++ (RFC 9406), because a step shows only
// in the round after next.
func (w *window) pacedGrowth(r round, used float64) float64 {
	// A small window fits in one QUIC burst, which queues on any link. That burst doubles the mean
	// round trip only if it is more than the path holds.
	isTooLarge := used > initialWindow/2 || r.sum/time.Duration(r.samples) > 2*(w.base+w.noise())
	if w.hintsAtQueue(r) && isTooLarge {
		w.gentle = max(w.gentle, hintRounds+1)
	}
	w.gentle = max(w.gentle-1, 0)
	if w.gentle > 0 {
		return used * 5 / 4
	}
	return used + min(used, float64(r.bytes)) // A round may consist of a single packet (RFC 3465).
}

// hintsAtQueue reports whether some of a transfer's round trips show a queue.
func (w *window) hintsAtQueue(r round) bool {
	idle := w.base + w.noise()
	return r.most > idle+targetDelay/2 && r.sum/time.Duration(r.samples) > idle+targetDelay/4
}
