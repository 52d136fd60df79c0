package tunnel

import (
	"context"
	"math/rand/v2"
	"time"
)

// backoff spaces attempts: from min, doubling up to max, each with up to a
// quarter taken off at random, so that gateways that lost the same network do not come
// back in step.
type backoff struct {
	min, max time.Duration
	last     time.Duration
}

// next returns how long to wait before the next attempt.
func (b *backoff) next() time.Duration {
	b.last = min(max(2*b.last, b.min), b.max)
	return b.last - rand.N(b.last/4+1)
}

func (b *backoff) reset() { b.last = 0 }

// wait waits for the next attempt, or until ctx ends or early is closed.
func (b *backoff) wait(ctx context.Context, early <-chan struct{}) {
	sleep(ctx, b.next(), early)
}

// sleep waits for d, or until ctx ends or early is closed.
func sleep(ctx context.Context, d time.Duration, early <-chan struct{}) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-early:
	case <-ctx.Done():
	}
}

// Lanes that end at once must not follow one another as fast as the network can
// carry their openings, whichever end opens them, and lanes on which the ends do not
// understand each other need not follow soon: they will until one of the two is another
// program. Chosen, not measured: no gateway is restarted, and no lane stalls, twice a
// second for long; a lane each 30 s costs a few small packets.
const (
	paceBurst = 8                      // lanes of a class that may follow at once
	paceEvery = 500 * time.Millisecond // and from then on

	// The same for the connections that a peer dials, and for the streams on one: several
	// times what its lanes and its calls over all carriers come to.
	callBurst = 4 * maxCalls
	callPace  = 100 * time.Millisecond

	declineMin = time.Second
	declineMax = 30 * time.Second
)

// pacer spaces the lanes of one class, as a token bucket.
type pacer struct {
	last     time.Time     // when the last lane started
	full     time.Time     // when the bucket is
	declined bool          // the last lane was
	pause    time.Duration // after it, if so
}

// allowed returns when the next lane may be taken from the other end.
func (p *pacer) allowed() time.Time { return p.full.Add(-(paceBurst - 1) * paceEvery) }

// ready returns when this end may open the next lane.
func (p *pacer) ready() time.Time { return later(p.allowed(), p.last.Add(p.pause)) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// started notes that a lane starts.
func (p *pacer) started(now time.Time) {
	p.full = later(p.full, now).Add(paceEvery)
	if !p.declined {
		p.pause = 0
	}
	p.last, p.declined = now, false
}

// decline notes that the last lane was declined.
func (p *pacer) decline() {
	p.declined = true
	p.pause = min(max(2*p.pause, declineMin), declineMax)
}

// hurry forgets what was declined: the other end may be another one now.
func (p *pacer) hurry() { p.declined, p.pause = false, 0 }
