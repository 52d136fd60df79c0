package congestion

import "time"

const (
	// maxPackets bounds the history. Beyond it the oldest packet is forgotten.
	maxPackets = 1 << 14
	// lossWindow is the number of packets over which loss is averaged.
	lossWindow = 128
	// staleAfter is the age, in timeouts, at which the smoothed round trip counts no more
	// than a new sample. A connection that carries mostly thin datagrams has few samples.
	staleAfter = 16
	// stallVariation is the factor by which the variation must exceed two samples in a row for the estimates
	// to start again. Jitter does not cause that, but a stall of the link does. A connection with few
	// samples would otherwise remember the stall for hours.
	stallVariation = 2
	// quietFlight is the most that may be in flight then. A busy connection has enough samples, and a
	// timeout that shrinks under its backlog would repeat that in vain.
	quietFlight = 2 * smallPacket
	// smallPacket is a size that every path carries (RFC 791).
	smallPacket = 576
	// blackHoleRounds is how many acknowledgements in a row must show that a large packet was
	// lost while a later, smaller one arrived (RFC 8899 section 4.3).
	blackHoleRounds = 10
)

// A Packet describes an ack-eliciting packet.
type Packet struct {
	// Space is the packet number space, counted in the order in which they come into use.
	Space int
	// Number grows from packet to packet, across spaces.
	Number int64
	// Size is the size of the IP packet in bytes.
	Size int
	// Withheld marks a packet that the transport believes sent, but that never left the host.
	Withheld bool
}

// An Ack is an acknowledgement frame.
type Ack struct {
	Space   int
	Largest int64
	Delay   time.Duration
	// Covers reports whether the frame acknowledges a packet number.
	Covers func(number int64) bool
}

// A record is a packet in the history.
type record struct {
	Packet
	sent      time.Time
	delivered int64     // The estimator's count of delivered bytes when the packet was sent.
	ahead     int       // The bytes that were in flight when it was sent.
	train     train     // The train that ends with this packet.
	missed    time.Time // When the window counted the packet as lost, or zero.
	overtaken bool      // A later packet was acknowledged, so this one is lost or reordered.
}

// An Estimator follows one direction of one connection. The zero value is ready for use.
type Estimator struct {
	path        Path
	history     []record
	awaiting    time.Time
	sampled     time.Time
	confirmed   time.Time
	outageEnd   time.Time
	moved       time.Time // Packets that were sent before this time took another path.
	delivered   int64
	rate        rateFilter
	capacity    int // capacity is the latest estimate of rate.
	train       train
	window      window
	lossSamples int // The number of packets in the loss average, up to lossWindow.

	untrackedUntil time.Time // By then the untracked datagrams have probably passed the bottleneck.

	returnQueue time.Duration // It is what the last Delivery reported, at returnAt.
	returnAt    time.Time

	stuckSize   int // No packet of this size has arrived during the last stuckRounds.
	stuckRounds int
}

// Path returns the current estimates.
func (e *Estimator) Path() Path { return e.path }

// Awaiting returns since when an acknowledgement has been outstanding without any
// progress, or the zero time.
func (e *Estimator) Awaiting() time.Time { return e.awaiting }

// Sampled returns when the round trip was last measured.
func (e *Estimator) Sampled() time.Time { return e.sampled }

// Confirmed returns when the packet that was last acknowledged had been sent.
func (e *Estimator) Confirmed() time.Time { return e.confirmed }

// BlackHole reports whether the path drops large packets and delivers small ones. Delay
// and outages cannot cause this, because only acknowledgements count as evidence.
func (e *Estimator) BlackHole() bool { return e.stuckRounds >= blackHoleRounds }

// Outage excludes the packets sent up to now from the loss statistics.
func (e *Estimator) Outage(now time.Time) { e.outageEnd = now }

// Moved reports that packets take another path from now on. The window and the rate start again, and
// ignore the packets that were sent before. The other estimates follow the new samples.
func (e *Estimator) Moved(now time.Time) {
	e.moved = now
	e.outageEnd = now
	e.rate = rateFilter{} // The old path's rate would let the window outgrow a slower one.
	e.window.restart(now)
	e.publishWindow()
}

// Sent records a packet.
func (e *Estimator) Sent(now time.Time, p Packet) {
	if len(e.history) == maxPackets {
		e.removeFromFlight(&e.history[0])
		e.history = e.history[1:]
	}
	r := record{Packet: p, sent: now, delivered: e.delivered, ahead: e.ahead(now)}
	if !p.Withheld {
		r.train = e.train.add(now, p.Size, e.path)
		e.path.InFlight += p.Size
	}
	e.history = append(e.history, r)
	if e.awaiting.IsZero() {
		e.awaiting = now
	}
}

// SentUntracked records a datagram whose delivery will not be reported. It does
// not count against the window, but the time that later packets queue behind it
// must not be mistaken for the path's base delay.
func (e *Estimator) SentUntracked(now time.Time, size int) {
	queue := max(e.untrackedUntil.Sub(now), 0) + e.path.TransmitTime(size)
	e.untrackedUntil = now.Add(min(queue, e.path.Timeout())) // The rate may be underestimated.
}

// ahead returns the bytes that are on the path before a packet that is sent now.
func (e *Estimator) ahead(now time.Time) int {
	queue := max(e.untrackedUntil.Sub(now), 0)
	return e.path.InFlight + int(queue.Seconds()*float64(e.path.Rate))
}

// Acked processes an acknowledgement and reports whether it removed any packet
// from flight.
func (e *Estimator) Acked(now time.Time, ack Ack) (progress bool) {
	var end, kept, largestArrived, largestMissing int
	for ; end < len(e.history) && e.history[end].Number <= ack.Largest; end++ {
		r := e.history[end]
		if r.Space <= ack.Space {
			fresh := e.removeFromFlight(&r)
			progress = progress || fresh
			switch {
			case r.Space < ack.Space || r.Withheld:
				continue
			case ack.Covers(r.Number):
				largestArrived = max(largestArrived, r.Size)
				e.arrived(now, r, ack)
				continue
			case !r.sent.After(e.outageEnd):
				continue
			case fresh:
				largestMissing = max(largestMissing, r.Size)
				e.window.lose(r.Size, 0)
				r.missed = now
			case now.Sub(r.sent) > 2*e.path.Timeout():
				e.sampleLoss(1)
				continue
			}
		}
		e.history[kept] = r
		kept++
	}
	e.discard(kept, end)
	e.publishWindow()
	e.compareSizes(largestArrived, largestMissing)
	if progress {
		e.awaiting = time.Time{}
		if n := len(e.history); n > 0 && !e.history[n-1].overtaken {
			e.awaiting = now
		}
	}
	return progress
}

func (e *Estimator) publishWindow() {
	p := &e.path
	e.window.followEstimate(e.capacity)
	p.Window = e.window.limit()
	p.Pace = e.window.pace(*p)
	p.Rate = e.capacity
	p.Policed = e.window.isPoliced()
	if p.Policed {
		// A policer passes single packets at the speed of the link, so the samples do not show its rate.
		p.Rate = min(p.Rate, p.Pace)
	}
}

// discard removes history[from:to] by moving the shorter side.
func (e *Estimator) discard(from, to int) {
	if len(e.history)-to <= to {
		e.history = append(e.history[:from], e.history[to:]...)
		return
	}
	copy(e.history[to-from:], e.history[:from])
	e.history = e.history[to-from:]
}

// removeFromFlight takes a packet out of flight and reports whether it was in flight until now.
func (e *Estimator) removeFromFlight(r *record) bool {
	if r.overtaken {
		return false
	}
	r.overtaken = true
	if !r.Withheld {
		e.path.InFlight -= r.Size
	}
	return true
}

func (e *Estimator) arrived(now time.Time, r record, ack Ack) {
	e.sampleLoss(0)
	e.delivered += int64(r.Size)
	e.confirmed = r.sent
	if !r.missed.IsZero() && !r.missed.Before(e.window.round.start) {
		e.window.round.lost -= r.Size // It was only reordered.
	}
	if !r.sent.Before(e.moved) {
		e.window.round.bytes += r.Size
		e.window.arrived(now, r, e.forward(now, max(now.Sub(r.sent)-min(ack.Delay, maxAckDelay), time.Microsecond)))
	}
	if r.Number != ack.Largest {
		return
	}
	rtt := max(now.Sub(r.sent), time.Microsecond)
	if delay := min(ack.Delay, maxAckDelay); rtt-delay >= max(e.path.MinRTT, time.Microsecond) {
		rtt -= delay
	}
	e.sample(now, rtt)
	e.rate.add(r, int(e.delivered-r.delivered), rtt)
	e.capacity = e.rate.estimate(e.path.MinRTT)
}

// sample updates the round-trip estimates as in RFC 9002 section 5.3.
func (e *Estimator) sample(now time.Time, rtt time.Duration) {
	p := &e.path
	switch recent := max(rtt, p.LatestRTT); {
	case p.RTT == 0:
		p.RTT = rtt
		p.MinRTT = rtt
		p.RTTVar = rtt / 2
	case p.RTTVar > stallVariation*recent && p.InFlight <= quietFlight:
		p.RTT = recent
		p.RTTVar = recent / 2
	default:
		gain := time.Duration(8)
		if now.Sub(e.sampled) > staleAfter*p.Timeout() {
			gain = 2
		}
		p.RTTVar += ((p.RTT - rtt).Abs() - p.RTTVar) / 4
		p.RTT += (rtt - p.RTT) / gain
	}
	p.MinRTT = min(p.MinRTT, rtt)
	p.LatestRTT = rtt
	e.sampled = now
}

// sampleLoss adds one packet to the loss average: 1 if it was lost and 0 if it arrived.
func (e *Estimator) sampleLoss(lost float64) {
	e.lossSamples = min(e.lossSamples+1, lossWindow)
	e.path.Loss += (lost - e.path.Loss) / float64(e.lossSamples)
}

// compareSizes collects evidence of an MTU black hole from one acknowledgement.
func (e *Estimator) compareSizes(arrived, missing int) {
	if arrived >= e.stuckSize {
		e.stuckRounds = 0
	}
	if missing > max(arrived, smallPacket) {
		if e.stuckRounds == 0 || missing < e.stuckSize {
			e.stuckSize = missing
		}
		e.stuckRounds++
	}
}
