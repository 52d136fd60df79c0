package liveness

import "time"

const (
	// warmUp is the age at which a new UDP flow gets one more packet. Linux treats a flow that
	// ends within 2 s as a lookup, and forgets it after 30 s instead of 120 s.
	warmUp = 2500 * time.Millisecond
	// finestStep is the denominator of the smallest fraction by which the interval grows.
	finestStep = 8
	// restFactor is the pause between rounds of tests, in idle limits.
	restFactor = 4
)

// A phase is a stage in a round of binding tests.
type phase uint8

const (
	resting   phase = iota
	warming         // The test shows whether echoes pass at all.
	verifying       // It checks the current interval, since a NAT may shorten its timeout.
	growing         // It tries a longer interval.
)

// A natKeepalive keeps an initiator's NAT and firewall bindings open (RFC 4787 section 4.3), and
// learns how long they last. It tests that from a second socket (RFC 5780 section 4.6), so
// the connection's own binding is never at risk.
type natKeepalive struct {
	*stepContext
	interval *time.Duration
	sent     time.Time // When the last keepalive was sent.
	warmAt   time.Time
	rebound  bool // A binding has been lost on this path.
	renewals int  // How many keepalives have been sent since.

	phase     phase
	trial     time.Duration // The interval under test.
	divisor   time.Duration // Each trial adds the interval divided by this.
	doubted   bool          // The current interval has failed one test.
	restUntil time.Time
}

// restart begins on a new path, where a longer interval from the old path may
// not be safe.
func (k *natKeepalive) restart() {
	*k.interval = min(*k.interval, k.cfg.KeepAlive)
	*k = natKeepalive{
		stepContext: k.stepContext,
		interval:    k.interval,
		warmAt:      k.now.Add(warmUp + k.timeout()),
		divisor:     1,
	}
}

// step sends keepalives. At the longest interval it asks for a ping instead.
func (k *natKeepalive) step(lastSent time.Time) (ping bool) {
	if k.due(k.warmAt) {
		k.warmAt = time.Time{}
		k.do(Action{Op: Keepalive})
	}
	if !k.due(later(lastSent, k.sent).Add(*k.interval)) {
		return false
	}
	k.sent = k.now
	k.renewals++
	if k.phase == resting && !k.now.Before(k.restUntil) {
		k.do(Action{Op: OpenBinding})
		k.test(warming, warmUp)
	}
	if *k.interval >= k.idleLimit() {
		return true
	}
	k.do(Action{Op: Keepalive})
	return false
}

func (k *natKeepalive) test(p phase, interval time.Duration) {
	k.phase = p
	k.trial = interval
	delay := interval + interval/16 // The margin covers late timers and jitter.
	k.do(Action{Op: TestBinding, Delay: delay, Timeout: delay + k.answerTime()})
}

// answerTime returns how late the reply to a signal may be.
func (k *natKeepalive) answerTime() time.Duration { return 4 * k.timeout() }

func (k *natKeepalive) tested(ok bool) {
	switch {
	case k.phase == resting:
	case k.phase == warming && ok:
		k.test(verifying, *k.interval)
	case k.phase == warming:
		k.rest()
	case ok:
		*k.interval = k.trial
		k.doubted = false
		if k.trial < k.idleLimit() {
			k.test(growing, min(k.trial+k.trial/k.divisor, k.idleLimit()))
		} else {
			k.rest()
		}
	case k.phase == growing:
		k.divisor = min(2*k.divisor, finestStep)
		k.rest()
	case *k.interval <= k.cfg.KeepAlive && !k.doubted:
		// Packet loss is more likely than such a short NAT timeout.
		k.phase = resting
		k.doubted = true
	default:
		k.phase = resting
		k.doubted = false
		k.divisor = 1
		k.shorten()
	}
}

func (k *natKeepalive) rest() {
	k.phase = resting
	k.restUntil = k.now.Add(restFactor * k.idleLimit())
}

// interrupt discards the running test, whose echo an outage may have swallowed.
func (k *natKeepalive) interrupt() { k.phase = resting }

// bindingLost handles a notification. If that answers a keepalive, the NAT binding had expired, so the
// interval may be too long. Up to the configured interval, it is more likely that the previous keepalive
// was lost. The interval and its tests then stay as they are, unless the next keepalive is late too.
func (k *natKeepalive) bindingLost() {
	isRepeated := k.rebound && k.renewals == 1
	if *k.interval > k.cfg.KeepAlive || isRepeated {
		if k.now.Sub(k.sent) < k.answerTime() {
			k.shorten()
		}
		k.restart()
	}
	k.rebound = true
	k.renewals = 0
	k.warmAt = k.now.Add(warmUp + k.timeout())
}

func (k *natKeepalive) shorten() {
	*k.interval = max(min(*k.interval/2, k.cfg.KeepAlive), k.cfg.KeepAlive/4)
}
