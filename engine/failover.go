package engine

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/tunnel"
)

// bypassDelay is how long a peer must be down before fallback = "plain" takes effect, so that a
// quick change of epochs sends nothing unencrypted. It equals Linux's shortest retransmission
// timeout (TCP_RTO_MIN), so hosts would gain little from a shorter one.
const bypassDelay = 200 * time.Millisecond

// failover makes the routes follow the state of the peers. It selects one hub of each group, and
// withdraws the kernel routes of absent peers if [tun] asks for that. It looks only at peers whose
// connection or lanes have reported a change.
type failover struct {
	// tun may be nil.
	tun     *TUN
	site    tunnel.Fingerprint
	peers   *peerSet
	routes  *routeEditor
	changes *peerChanges
	log     *slog.Logger

	// mu guards groups and serialises decisions. It is taken before routeEditor.mu.
	mu     sync.Mutex
	groups map[string]*hubGroup
}

// failoverState is what failover has decided for one peer.
type failoverState struct {
	// group is nil unless the peer is one of several hubs.
	group atomic.Pointer[hubGroup]
	// spare is true if another hub of the group is selected.
	spare atomic.Bool
	// tunnelled is true if routes that follow the peer belong in the kernel.
	tunnelled atomic.Bool

	// failover.mu guards the fields below.
	bypass holdDown
	timer  *time.Timer
}

// run handles changes until ctx ends.
func (f *failover) run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.changes.ready:
			for _, p := range f.changes.take() {
				f.update(p)
			}
		}
	}
}

func (f *failover) update(p *peer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.peers.ByName(p.name) != p {
		return
	}
	if g := p.failover.group.Load(); g != nil {
		f.selectHub(g)
	} else if f.follow(p) {
		f.refresh(p)
	}
}

// follow decides whether the peer's routes belong in the kernel, and reports whether that changed.
func (f *failover) follow(p *peer) (changed bool) {
	s := &p.failover
	if !f.tun.WithdrawsRoutes() {
		return false
	}
	connected := p.tunnel.Status().Connected
	if !f.tun.Plain() { // Epochs do not count here, because each change travels to other routers.
		return s.tunnelled.Swap(connected) != connected
	}
	now, fault := time.Now(), p.fault()
	tunnelled, deadline := s.bypass.update(now, fault == nil)
	if !tunnelled && connected {
		deadline = now.Add(bypassDelay) // An unstable lane becomes healthy without an event.
	}
	s.timer = f.changes.reschedule(s.timer, p, deadline)
	switch changed = s.tunnelled.Swap(tunnelled) != tunnelled; {
	case !changed || s.spare.Load():
	case tunnelled:
		f.log.Info("traffic now uses the tunnel", "peer", p.name)
	default:
		f.log.Warn("traffic now bypasses the tunnel, unencrypted", "peer", p.name, "why", fault)
	}
	return changed
}

func (f *failover) refresh(p *peer) {
	if err := f.routes.refresh(p); err != nil && !isClosed(err) {
		f.log.Error("cannot update routes for failover", "peer", p.name, "err", err)
	}
}

// holdDown delays the change from up to down by bypassDelay. The zero value is down.
type holdDown struct {
	wasUp bool
	until time.Time
}

// update returns the delayed state, and the time at which that will change by itself or zero.
func (h *holdDown) update(now time.Time, up bool) (held bool, deadline time.Time) {
	if h.wasUp {
		h.until = now.Add(bypassDelay)
	}
	if h.wasUp = up; !up && now.Before(h.until) {
		return true, h.until
	}
	return up, time.Time{}
}
