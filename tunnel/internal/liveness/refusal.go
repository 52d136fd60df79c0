package liveness

import (
	"slices"
	"time"
)

// A refusal is the state after the peer has rejected a handshake.
type refusal struct {
	backoff  time.Duration // It is zero unless the last answer was a refusal.
	retry    time.Time     // No handshake starts before this time, unless it is zero.
	quiet    time.Time     // The peer has asked not to be contacted before this time.
	queries  schedule
	notified bool // A notification has already cut this pause short.
}

// refused pauses all transports. The endpoint is resolved again, in case another server has
// taken over the peer's address.
func (d *dialer) refused() {
	r := &d.refusal
	if r.backoff == 0 {
		r.queries.start(d.now, minProbeInterval)
	}
	r.backoff = d.doubled(d.meteredInterval(2*r.backoff), maxRefusedInterval)
	r.retry = d.now.Add(d.jitter(r.backoff))
	d.stop()
	d.do(Action{Op: Resolve})
	d.peerGone = false
}

// deferred pauses like refused, but sends nothing for the time that the peer
// has requested.
func (d *dialer) deferred(retryAfter time.Duration) {
	backoff := d.refusal.backoff
	if d.refusal.quiet.IsZero() {
		backoff = 0
	}
	backoff = max(d.doubled(backoff, d.meteredInterval(maxDeferredInterval)), retryAfter)
	if retryAfter >= maxDeferredInterval { // Such a pause is cheap enough as it is.
		backoff = retryAfter
	}
	d.keepQuiet(retryAfter, backoff)
}

// outranked pauses for just the time that the peer has requested. Over QUIC, the deferral has ended a connection, which
// has also started the backoff for one that was replaced.
func (d *dialer) outranked(retryAfter time.Duration) {
	d.keepQuiet(retryAfter, retryAfter)
	for t := range d.attempts {
		d.attempts[t].notBefore = time.Time{}
	}
}

// keepQuiet sends nothing for retryAfter, and then only key queries until backoff has passed. It adds jitter, so that
// sites that were deferred together do not return together.
func (d *dialer) keepQuiet(retryAfter, backoff time.Duration) {
	r := &d.refusal
	if r.quiet.IsZero() {
		r.queries.start(d.now, 0)
	}
	r.backoff = backoff
	r.quiet = d.now.Add(d.jitter(retryAfter * 5 / 4))
	r.retry = r.quiet.Add(r.backoff - retryAfter)
	r.queries.next = r.quiet
	r.notified = false
	d.stop()
	d.do(Action{Op: Resolve})
	d.peerGone = false
}

func (d *dialer) stepRefused() {
	r := &d.refusal
	if d.due(r.retry) {
		r.retry = time.Time{}
		r.notified = false
		d.stop()
	} else if t := slices.Index(d.cfg.Datagram, true); t >= 0 && !r.notified && d.due(r.queries.next) {
		d.do(Action{Op: QueryKey, Transport: Transport(t), Timeout: d.cfg.DialTimeout})
		r.queries.advance(d.stepContext, 2*d.probeInterval(r.queries.age(d.now)))
	}
}

func (d *dialer) notified(t Transport) {
	if r := &d.refusal; r.retry.IsZero() {
		if !d.attempts[t].running() {
			d.reached(t, d.now.Add(-d.path.RTT), nil)
		}
	} else if !r.notified && !d.now.Before(r.quiet) {
		r.retry = time.Time{}
		r.notified = true
		d.primary = t
		d.stop()
	}
}
