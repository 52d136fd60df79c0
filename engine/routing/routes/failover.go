package routes

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"sheaf/engine/config"
	"sheaf/engine/routing/peers"
	"sheaf/tunnel"
)

// bypassDelay is how long a peer must be down before fallback = "plain" takes effect, so that a
// quick change of epochs sends nothing unencrypted. It equals Linux's shortest retransmission
// timeout (TCP_RTO_MIN), so hosts would gain little from a shorter one.
const bypassDelay = 200 * time.Millisecond

// restartGrace is how long a route stays for a peer that the gateway's own restart has disconnected.
const restartGrace = 10 * time.Second

// Failover makes the routes follow the state of the peers. It selects one hub of each group, and
// withdraws the kernel routes of absent peers if [tun] asks for that. It looks only at peers whose
// connection or lanes have reported a change.
type Failover struct {
	// tun may be nil.
	tun      *config.TUN
	site     tunnel.Fingerprint
	peers    *peers.Set
	routes   *Editor
	changes  *peers.Changes
	log      *slog.Logger
	onChange func()
	previous []string

	// mu guards the maps and serialises decisions. It is taken before the route editor's lock.
	mu     sync.Mutex
	groups map[string]*hubGroup
	// bypasses is used only with fallback = "plain".
	bypasses map[*peers.Peer]*bypassState
}

// A bypassState tracks when a peer's traffic may leave without the tunnel.
type bypassState struct {
	holdDown
	// graceEnd is when a route may be withdrawn again after the gateway's own restart.
	graceEnd time.Time
	timer    *time.Timer
}

// FailoverConfig connects a [Failover] to the gateway.
type FailoverConfig struct {
	// TUN may be nil.
	TUN *config.TUN
	// Site is the gateway's own fingerprint, which decides its order of preference among hubs.
	Site    tunnel.Fingerprint
	Peers   *peers.Set
	Routes  *Editor
	Changes *peers.Changes
	Log     *slog.Logger
	// OnChange is called after peers have changed and the hubs have been selected. It may be nil.
	OnChange func()
	// Previous is what [Failover.Selected] has returned in the gateway's previous process. The groups begin with those
	// hubs, because a moment on standby would end the connections that they still have.
	Previous []string
}

// NewFailover returns a Failover that knows no groups yet.
func NewFailover(c FailoverConfig) *Failover {
	return &Failover{
		tun:      c.TUN,
		site:     c.Site,
		peers:    c.Peers,
		routes:   c.Routes,
		changes:  c.Changes,
		log:      c.Log,
		onChange: c.OnChange,
		previous: c.Previous,
		groups:   map[string]*hubGroup{},
		bypasses: map[*peers.Peer]*bypassState{},
	}
}

// Run handles changes until ctx ends.
func (f *Failover) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.changes.Ready():
			for _, p := range f.changes.Take() {
				f.update(p)
			}
			if f.onChange != nil {
				f.onChange()
			}
		}
	}
}

func (f *Failover) update(p *peers.Peer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.peers.ByName(p.Name) != p {
		return
	}
	if g := p.Role.Group.Load(); g != nil {
		f.selectHub(f.groups[g.Name])
	} else if f.follow(p) {
		f.refresh(p)
	}
}

// follow decides whether the peer's routes belong in the kernel, and reports whether that changed.
func (f *Failover) follow(p *peers.Peer) (changed bool) {
	s := &p.Role
	if !f.tun.WithdrawsRoutes() {
		return false
	}

	now := time.Now()
	link := p.Tunnel.Status()
	if end := f.restartEnd(p, &link); now.Before(end) && s.Tunnelled.Load() {
		b := f.bypassOf(p)
		b.timer = f.changes.Reschedule(b.timer, p, end)
		return false
	}

	connected := link.Connected
	if !f.tun.Plain() { // Epochs do not count here, because each change travels to other routers.
		return s.Tunnelled.Swap(connected) != connected
	}
	fault := p.Fault()
	b := f.bypassOf(p)
	tunnelled, deadline := b.update(now, fault == nil)
	if !tunnelled && connected {
		deadline = now.Add(bypassDelay) // An unstable lane becomes healthy without an event.
	}
	b.timer = f.changes.Reschedule(b.timer, p, deadline)
	changed = s.Tunnelled.Swap(tunnelled) != tunnelled
	switch {
	case !changed || s.Spare.Load():
	case tunnelled:
		f.log.Info("traffic now uses the tunnel", "peer", p.Name)
	default:
		f.log.Warn("traffic now bypasses the tunnel, unencrypted", "peer", p.Name, "why", fault)
	}
	return changed
}

func (f *Failover) bypassOf(p *peers.Peer) *bypassState {
	if f.bypasses[p] == nil {
		f.bypasses[p] = new(bypassState)
	}
	return f.bypasses[p]
}

// restartEnd returns until when a peer's routes stay because either gateway is restarting. A server that gets a split
// connection's packet without the tunnel would reset the connection.
func (f *Failover) restartEnd(p *peers.Peer, link *tunnel.PeerStatus) (end time.Time) {
	if b := f.bypasses[p]; b != nil {
		end = b.graceEnd
	}

	isPeerRestarting := link.BackBy.After(end) && time.Now().Before(link.BackBy) && p.Fault() != nil
	if !isPeerRestarting || !f.tun.Plain() {
		return end
	}
	if split := p.Split.Status(); split != nil && split.Connections > 0 {
		return link.BackBy
	}
	return end
}

// HoldRoutes keeps the chosen peers' routes in the kernel while the gateway restarts. It does nothing if a withdrawn
// route refuses its packets, because a site may then be connecting to another hub.
func (f *Failover) HoldRoutes(chosen func(*peers.Peer) bool) {
	if !f.tun.Plain() {
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.peers.All() {
		if chosen(p) {
			f.bypassOf(p).graceEnd = time.Now().Add(restartGrace)
			p.Role.Tunnelled.Store(true)
			f.follow(p)
			f.refresh(p)
		}
	}
}

func (f *Failover) refresh(p *peers.Peer) {
	if err := f.routes.Refresh(p); err != nil && !errors.Is(err, os.ErrClosed) && !errors.Is(err, net.ErrClosed) {
		f.log.Error("cannot update routes for failover", "peer", p.Name, "err", err)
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
	h.wasUp = up
	if !up && now.Before(h.until) {
		return true, h.until
	}
	return up, time.Time{}
}
