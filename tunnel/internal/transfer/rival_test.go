package transfer

import (
	"math"
	"sync"
	"time"

	"sheaf/internal/testbed/netem"
)

// A bottleneck decides how long a packet waits and is transmitted, or drops it. It is called with
// the lock of the sending end held.
type bottleneck func(size int) (wait time.Duration, ok bool)

// policer returns a token bucket that holds 100 ms of the link's rate, or at least 10 kB.
func policer(link netem.Link) bottleneck {
	depth := max(100*ms, link.TransmissionTime(10e3))
	var empty time.Time // The bucket has been filling since then.
	return func(size int) (time.Duration, bool) {
		saved := min(time.Since(empty), depth) - link.TransmissionTime(size)
		if saved >= 0 {
			empty = time.Now().Add(-saved)
		}
		return 0, saved >= 0
	}
}

// codel returns a queue that follows RFC 8289, with a target of at least one packet.
func codel(link netem.Link) bottleneck {
	const interval = 100 * ms
	target := max(5*ms, link.TransmissionTime(rivalPacket))
	var free, above, nextDrop time.Time
	var count, lastCount int
	var dropping bool
	return func(size int) (time.Duration, bool) {
		wait := max(time.Until(free), 0)
		free = time.Now().Add(wait)
		switch {
		case wait < target:
			above, dropping = time.Time{}, false
		case above.IsZero():
			above = free.Add(interval)
		case dropping && !free.Before(nextDrop):
			count++
			nextDrop = nextDrop.Add(time.Duration(float64(interval) / math.Sqrt(float64(count))))
			return 0, false
		case !dropping && !free.Before(above):
			count = max(count-lastCount, 1)
			if free.Sub(nextDrop) > 16*interval {
				count = 1
			}
			dropping, lastCount = true, count
			nextDrop = free.Add(time.Duration(float64(interval) / math.Sqrt(float64(count))))
			return 0, false
		}
		free = free.Add(link.TransmissionTime(size))
		return time.Until(free), true
	}
}

const rivalPacket = 1500

// A rival is a model of a TCP flow outside the tunnel, with CUBIC (RFC 9438), selective
// acknowledgements and Linux's retransmission timeout. It shares an end's bottleneck.
type rival struct {
	at *end

	mu                sync.Mutex
	window, threshold float64 // They count packets.
	peak, reno        float64
	reduced           time.Time
	inFlight          []time.Time // inFlight holds the send time of each unacknowledged packet.
	sent              int         // sent counts all packets, including those in flight.
	timer             *time.Timer
	timeout           time.Duration
	delivered         int // delivered counts bytes.
	stopped           bool
}

func startRival(at *end) *rival {
	r := &rival{at: at, window: 10, threshold: math.Inf(1), timeout: time.Second}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.timer = time.AfterFunc(r.timeout, r.expire)
	r.fill()
	return r
}

func (r *rival) fill() {
	for !r.stopped && len(r.inFlight) < int(r.window) {
		number := r.sent
		r.inFlight, r.sent = append(r.inFlight, time.Now()), r.sent+1
		r.at.locked(func() {
			if wait, ok := r.at.shared(rivalPacket); ok {
				// The microseconds keep the acknowledgements of a burst in order.
				time.AfterFunc(wait+2*r.at.link.Delay+time.Duration(len(r.inFlight))*time.Microsecond, func() { r.acknowledge(number) })
			}
		})
	}
}

func (r *rival) acknowledge(number int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	lost := number - (r.sent - len(r.inFlight))
	if lost < 0 {
		return
	}
	r.delivered += rivalPacket
	switch {
	case lost > 0 && r.inFlight[lost-1].After(r.reduced):
		r.reduce()
	case r.window < r.threshold:
		r.window++
	default:
		t := time.Since(r.reduced).Seconds() - math.Cbrt(0.75*r.peak)
		r.reno += 0.53 / r.window
		r.window = max(r.reno, r.window+min(max(r.peak+0.4*t*t*t-r.window, 0)/r.window, 0.5))
	}
	r.timeout = time.Since(r.inFlight[lost]) + 200*ms
	r.timer.Reset(r.timeout)
	r.inFlight = r.inFlight[lost+1:]
	r.fill()
}

func (r *rival) reduce() {
	r.peak, r.reduced = r.window, time.Now()
	r.window = max(0.7*r.window, 2)
	r.threshold, r.reno = r.window, r.window
}

func (r *rival) expire() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stopped {
		return
	}
	r.reduce()
	r.window, r.inFlight, r.timeout = 1, nil, 2*r.timeout
	r.timer.Reset(r.timeout)
	r.fill()
}

// take returns the bytes that were delivered since the last call.
func (r *rival) take() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.delivered
	r.delivered = 0
	return n
}

func (r *rival) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopped = true
}
