package split

import (
	"slices"
	"time"
)

// Drain waits for at most minDrain plus drainTrips round trips, and never longer than maxDrain.
const (
	minDrain, maxDrain = 1500 * time.Millisecond, 30 * time.Second
	drainTrips         = 8
)

// Drain ends the peer's connections in good order, because the gateway stops or sends the peer away.
// Both gateways send the messages that they hold, and then the connections are closed. Drain returns
// when the peer has acknowledged that, or when it has taken too long.
func (p *Peer) Drain() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.session.Len() == 0 {
		return
	}
	p.draining++
	defer func() { p.draining-- }()
	timeout := min(minDrain+drainTrips*p.rtt, maxDrain)
	deadline := p.now() + timeout
	// The peer's batch may take several frames. It has all arrived once a flush brings nothing.
	for before := p.received; p.flush(deadline-timeout/3, p.delivered) && p.received != before; {
		before = p.received
	}
	for _, c := range p.allConns() {
		c.shutDown(p.now())
	}
	p.flush(deadline, func() bool { return len(p.conns) == 0 })
}

// delivered reports whether the hosts have been given all that has arrived. The caller holds mu.
func (p *Peer) delivered() bool {
	return !slices.ContainsFunc(p.allConns(), (*conn).hasUndelivered)
}

// flush sends what waits at both ends, and reports whether that was acknowledged and done became
// true before the deadline. The caller holds mu, which is released meanwhile.
func (p *Peer) flush(deadline time.Duration, done func() bool) bool {
	p.session.Flush(p.now())
	for p.update(p.now()); p.wakeWriter != nil && p.now() < deadline; {
		if p.session.Settled() && done() {
			return true
		}
		p.mu.Unlock()
		time.Sleep(pollInterval)
		p.mu.Lock()
	}
	return false
}
