package liveness

import "time"

const (
	// firstUpgrade is how long after a fallback the preferred transport is first probed.
	firstUpgrade = 10 * time.Second
	// firstUnprobedUpgrade is when it first gets a handshake although no probe was answered.
	firstUnprobedUpgrade = time.Hour
	// maxUpgradeInterval is the longest pause between its handshakes.
	maxUpgradeInterval = 24 * time.Hour
)

// An upgrader limits the attempts to return to a preferred transport. The peer
// is reachable meanwhile, and a firewall may block that transport for years, so
// nothing is urgent. Its state outlives the connections of the fallback
// transport.
type upgrader struct {
	probeAt    time.Time
	probePause time.Duration
	unprobed   schedule
	// failurePause follows a handshake that failed although the peer had answered. Some firewalls
	// pass the probes and block QUIC.
	failurePause time.Duration
}

// fellBack starts or continues the attempts, after a connection over a fallback transport.
func (d *dialer) fellBack() {
	u := &d.upgrader
	if u.unprobed.next.IsZero() {
		u.unprobed.start(d.now, d.capped(firstUnprobedUpgrade))
	}
	if !u.probeAt.After(d.now) {
		d.postponeUpgrade()
	}
}

// stepUpgrade probes the transports before the current one. Once the pause has reached its limit,
// most probes go only to the address that works.
func (d *dialer) stepUpgrade(current Transport) {
	u := &d.upgrader
	if !d.due(u.probeAt) {
		return
	}
	unprobed := !d.now.Before(u.unprobed.next)
	if unprobed {
		u.unprobed.advance(d.stepContext, d.capped(min(u.unprobed.age(d.now), maxUpgradeInterval)))
	}
	for t := range current {
		if unprobed || u.probePause < d.cfg.RetryPreferred {
			d.probe(ProbeAll, t)
		} else {
			d.probe(Probe, t)
		}
		if a := &d.attempts[t]; unprobed && d.cfg.Datagram[t] && !a.running() {
			a.ready = d.now
		}
	}
	d.postponeUpgrade()
}

func (d *dialer) postponeUpgrade() {
	u := &d.upgrader
	u.probePause = min(max(2*u.probePause, firstUpgrade), d.cfg.RetryPreferred)
	u.probeAt = d.now.Add(d.jitter(u.probePause))
}

// upgradeFailed pauses the probes, because their answers only lead to handshakes that fail.
func (d *dialer) upgradeFailed() {
	u := &d.upgrader
	u.failurePause = d.capped(min(max(2*u.failurePause, firstUpgrade), maxUpgradeInterval))
	u.probeAt = later(u.probeAt, d.now.Add(d.jitter(u.failurePause)))
}

// retryUpgrade forgets the failed handshakes, because the path or the settings have changed.
func (d *dialer) retryUpgrade() {
	u := &d.upgrader
	u.failurePause = 0
	if limit := d.now.Add(u.probePause); u.probeAt.After(limit) {
		u.probeAt = limit
	}
}
