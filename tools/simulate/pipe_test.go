//go:build linux

package simulate

import (
	"context"
	"math"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/tools/simulate/links"
)

// A pipe is one direction of a [links.Link]. The world's mutex guards send.
type pipe struct {
	random      *rand.Rand
	busyUntil   time.Time // busyUntil is when the last queued packet has been transmitted.
	lastArrival time.Time
	inFlight    chan arrival
}

type arrival struct {
	at      time.Time
	deliver func()
}

// maxInFlight is the number of packets in a pipe beyond which it drops.
const maxInFlight = 4096

// newPipe returns a pipe that delivers packets until ctx is cancelled.
func newPipe(ctx context.Context, random *rand.Rand) *pipe {
	p := &pipe{random: random, inFlight: make(chan arrival, maxInFlight)}
	go func() {
		for {
			select {
			case <-ctx.Done():
				return
			case a := <-p.inFlight:
				if sleep(ctx, time.Until(a.at)) {
					a.deliver()
				}
			}
		}
	}()
	return p
}

// send queues a packet of the given size and calls deliver when it arrives. It returns the
// packet's travel time, or false if the packet is dropped.
func (p *pipe) send(link links.Link, size int, deliver func()) (time.Duration, bool) {
	now := time.Now()
	delay := max(p.busyUntil.Sub(now), 0) + link.TransmissionTime(size)
	if delay > link.TransmissionTime(link.Queue) || len(p.inFlight) == maxInFlight {
		return 0, false
	}
	p.busyUntil = now.Add(delay)
	if p.random.Float64() < link.Loss {
		return 0, false
	}
	delay += link.Delay + time.Duration(p.random.Float64()*float64(link.Jitter))
	// Distinct arrival times let the receiver run between packets under any schedule.
	delay = max(delay, p.lastArrival.Sub(now)+time.Microsecond)
	p.lastArrival = now.Add(delay)
	p.inFlight <- arrival{p.lastArrival, deliver}
	return delay, true
}

func TestPipeRateAndQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, start := newPipe(t.Context(), rand.New(rand.NewPCG(1, 1))), time.Now()
		link := links.Link{Delay: 100 * ms, Rate: 8000, Queue: 2000}
		arrivals := make(chan time.Duration, 3)
		for _, size := range []int{1000, 1000, 1} {
			p.send(link, size, func() { arrivals <- time.Since(start) })
		}
		time.Sleep(minute)
		if first, second := <-arrivals, <-arrivals; first != 1100*ms || second != 2100*ms || len(arrivals) > 0 {
			t.Errorf("packets arrived after %v and %v, and %d exceeded the queue", first, second, len(arrivals))
		}
	})
}

func TestPipeLossAndJitter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPipe(t.Context(), rand.New(rand.NewPCG(1, 1)))
		link := links.Link{Jitter: sec, Rate: 1e9, Queue: 1e6, Loss: 0.1}
		r := links.Result{Expected: 1000}
		for range r.Expected {
			if delay, ok := p.send(link, 100, func() {}); ok {
				r.Latencies = append(r.Latencies, delay)
			}
			time.Sleep(2 * sec)
		}
		if n, median := len(r.Latencies), r.Quantile(0.45); n < 870 || n > 930 || math.Abs(median-0.5) > 0.05 {
			t.Errorf("%d of 1000 packets arrived, with a median delay of %v s", n, median)
		}
	})
}
