package steer

import (
	"time"
)

// A planned step resets the connections that the gateway carries: a stop, a give-back, or a change of who terminates
// TLS. None of them may be in its handshakes then (lull.go), so the server is quiesced first. The gateway takes no new
// connection, and waits until the others have settled. A client that tries meanwhile repeats its SYN.

const (
	// MaxQuiesceWait bounds the wait. A hub serves a server for a little longer than that after it has given it back.
	MaxQuiesceWait = 8 * time.Second
	// quiescePoll is how often the wait looks for connections that have ended.
	quiescePoll = 200 * time.Millisecond
)

// Quiesce makes the site take no new connection, and returns once no connection can still be in its handshakes. It is
// the first step of a planned stop, and takes at most 8 s.
func (s *Site) Quiesce() {
	s.isStopping.Store(true)
	s.Wake()
	for {
		now := s.now()
		deadline := never
		for _, v := range *s.servers.Load() {
			deadline = min(deadline, s.quiesce(now, v))
		}
		if deadline == never {
			return
		}
		time.Sleep(deadline - now)
	}
}

// quiesce holds back a server's new connections. It returns when it must be called again, or never if the connections
// may be reset now.
func (s *Site) quiesce(now time.Duration, v *server) (deadline time.Duration) {
	link := s.cfg.Hub.State()
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.quiescedAt == 0 {
		v.quiescedAt = now
	}
	end := min(v.flows.settledAt(link.RTT, link.Down), v.quiescedAt+MaxQuiesceWait)
	if now >= end {
		return never
	}
	return min(end, now+quiescePoll)
}

// followQuiesce quiesces a server while its plan needs a planned reset, and ends that otherwise. Its result is that of
// quiesce. The caller holds the site's lock.
func (s *Site) followQuiesce(now time.Duration, v *server) (deadline time.Duration) {
	changesTLS := v.selector.tunnel && v.plan.TLS != v.applied.TLS
	if v.phase.carries() && !s.stopped && (v.retired != 0 || changesTLS) {
		return s.quiesce(now, v)
	}
	s.resume(v)
	return never
}

// resume lets a quiesced server take new connections again, unless the gateway stops.
func (s *Site) resume(v *server) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if !s.isStopping.Load() {
		v.quiescedAt = 0
	}
}

// spareNewSockets lets this host's programs connect directly while a server is about to leave. They would otherwise
// get the tunnel address, from which their repeated SYNs may never reach the server. A stop ends that after its wait:
// the programs that it then resets should find the tunnel again if the gateway is started soon.
// A restart spares nothing, because the rules stay. A stop spares nothing of a blocked server, because the exemption
// would skip the block too. The caller holds the site's lock.
func (s *Site) spareNewSockets(v *server) {
	v.mu.Lock()
	isWaiting := v.quiescedAt != 0 && !v.isClosing
	v.mu.Unlock()

	next := v.exempt
	isFinalStop := s.isStopping.Load() && !s.isRestarting.Load()
	isLeaving := v.retired != 0 || (isWaiting && isFinalStop && !s.isBlocked(v))
	next.hasNewSockets = isLeaving && v.phase != phaseDirect && v.address.Addr().Is4()
	s.setExemptions(v, next)
}
