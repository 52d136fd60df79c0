package liveness

import "time"

// Timeouts derive from the measured path. The constants here are not timeouts: they ration
// the bytes spent on a peer that does not answer.
const (
	// Small probes are spaced by a twelfth of the outage so far, within these limits. The
	// pauses thus grow exponentially, and recovery takes less than a tenth of the outage.
	minProbeInterval = time.Second
	maxProbeInterval = 28 * time.Second
	probeDivisor     = 12

	// A sweep asks DNS and tries every address and transport.
	maxSweepInterval = 5 * time.Minute
	sweepDivisor     = 4

	// A handshake costs kilobytes. These limits apply to handshakes that fail, and to those
	// sent although no probe was answered, in case the path or an old peer drops probes.
	minBlindInterval     = time.Minute
	maxHandshakeInterval = 30 * time.Minute
	maxRefusedInterval   = 3 * time.Hour
	maxDeferredInterval  = 5 * time.Minute

	// The pause after a failed handshake doubles until it reaches quickRetries.
	quickRetries = 2 * time.Second

	// Host traffic may bring wakeBurst probes forward, and then one every wakeInterval.
	wakeBurst    = 3
	wakeInterval = 2 * time.Minute

	// meteredFactor stretches the intervals of the expensive attempts on a metered link.
	meteredFactor = 6

	// retention is how long a silent connection, and so the compression state, is kept.
	retention = time.Hour
	// notifyFor is how long after its start a listener keeps notifying an absent peer.
	notifyFor = 5 * time.Minute
)

// A schedule times a series of attempts. The zero value has none planned.
type schedule struct{ began, last, next time.Time }

func (s *schedule) start(now time.Time, first time.Duration) {
	*s = schedule{began: now, last: now, next: now.Add(first)}
}

func (s *schedule) age(now time.Time) time.Duration { return now.Sub(s.began) }

// advance records an attempt and plans the next.
func (s *schedule) advance(now time.Time, pause time.Duration) {
	s.last, s.next = now, now.Add(jitter(pause))
}

// thrift stretches an interval on a metered link.
func (a *agenda) thrift(d time.Duration) time.Duration {
	if a.cfg.Metered {
		return meteredFactor * d
	}
	return d
}

// capped applies the configured limit for all pauses, if there is one.
func (a *agenda) capped(d time.Duration) time.Duration {
	if a.cfg.BackoffMax > 0 {
		return min(d, a.cfg.BackoffMax)
	}
	return d
}

// probeInterval returns the pause after a small probe, for an outage of the given age.
func (a *agenda) probeInterval(age time.Duration) time.Duration {
	limit := maxProbeInterval
	if a.cfg.Metered && age > retention {
		limit *= 2
	}
	return a.capped(min(max(minProbeInterval, age/probeDivisor)+a.path.RTT/2, limit))
}

// retryInterval returns the pause after one more failed handshake. It soon grows by only a
// quarter, and is then about a quarter of the time since the first failure.
func (a *agenda) retryInterval(last time.Duration) time.Duration {
	return a.doubled(last, min(max(last+last/sweepDivisor, quickRetries), a.thrift(maxHandshakeInterval)))
}

// doubled returns the backoff after one more failure.
func (a *agenda) doubled(backoff, limit time.Duration) time.Duration {
	return a.capped(max(min(2*backoff, limit), a.cfg.BackoffMin))
}
