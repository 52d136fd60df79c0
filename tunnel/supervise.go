package tunnel

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"sheaf/tunnel/internal/liveness"
)

const (
	// The supervisor observes a connection pollDelay after traffic. Waking it for every packet would
	// cost more CPU time than the packet itself. The delay postpones no timeout, because the shortest
	// one is longer and starts when the packet is sent.
	pollDelay = 250 * time.Millisecond
	// Polls are put off to the next multiple of pollSlot, so that a hub wakes once for many peers.
	pollSlot = 25 * time.Millisecond
)

// activity carries signs of traffic from the data path to the supervisor without a lock.
type activity struct {
	woken chan struct{}
	poll  *time.Timer
	busy  atomic.Bool // A poll is pending.
	eager atomic.Bool // The link is not up, so traffic also wakes the supervisor at once.
	start time.Time
	data  atomic.Int64 // When lane data last arrived, in nanoseconds since start.
}

func (a *activity) init() {
	a.woken, a.poll, a.start = make(chan struct{}, 1), time.NewTimer(pollDelay), time.Now()
	a.poll.Stop()
}

// wake makes the supervisor step the state machine.
func (a *activity) wake() { notify(a.woken) }

// traffic schedules a poll unless one is already pending.
func (a *activity) traffic() {
	if a.busy.Load() || a.busy.Swap(true) {
		return
	}
	a.poll.Reset(pollDelay + pollSlot - time.Duration(time.Now().UnixNano())%pollSlot)
	if a.eager.Load() {
		a.wake()
	}
}

// dataArrived notes that a lane has received data.
func (a *activity) dataArrived() {
	a.data.Store(int64(time.Since(a.start)))
	a.traffic()
}

// notify puts a token into c if there is room.
func notify(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// AfterActive runs f in its own goroutine as soon as the peer has an endpoint, a remembered
// address or its first connection. Until then the peer has no goroutine or timer, and the caller
// need not wait for its lanes either.
func (p *Peer) AfterActive(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.onActive = append(p.onActive, f)
	if p.active {
		p.activate()
	}
}

// activate starts the supervisor once, and runs the waiting callbacks. The caller holds mu.
func (p *Peer) activate() {
	if !p.active {
		p.active = true
		p.t.spawn(p.supervise)
	}
	for _, f := range p.onActive {
		go f()
	}
	p.onActive = nil
}

// supervise runs the peer's state machine until the peer is closed.
func (p *Peer) supervise() {
	select {
	case <-p.t.started:
	case <-p.ctx.Done():
		return
	}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.activity.woken:
		case <-timer.C:
		case <-p.activity.poll.C:
			p.activity.busy.Store(false)
		}
		if deadline := p.step(); deadline.IsZero() {
			timer.Stop()
		} else {
			timer.Reset(time.Until(deadline))
		}
	}
}

// step gives the state machine an observation and carries out its actions.
func (p *Peer) step() (deadline time.Time) {
	p.mu.Lock()
	o := p.conns.observe()
	o.CanDial, o.Data = p.dialer.endpoint != nil, p.activity.start.Add(time.Duration(p.activity.data.Load()))
	_, o.Wanted = p.wanted()
	actions, deadline := p.machine.Step(time.Now(), o)
	p.setSilent(p.machine.State() == liveness.Silent)
	p.activity.eager.Store(p.machine.State() != liveness.Up)
	actions = slices.DeleteFunc(actions, p.dialer.act)
	conns := p.conns.all()
	changed := p.phase() != p.reported
	p.reported = p.phase()
	p.mu.Unlock()

	if changed && p.t.cfg.OnChange != nil {
		p.t.cfg.OnChange(p)
	}
	for _, a := range actions {
		if a.Op == liveness.Notify && p.t.udp != nil {
			p.t.udp.notify(p, p.t.book.Get(p.name))
		}
		for _, c := range conns {
			switch a.Op {
			case liveness.Abandon:
				p.drop(c, &ResetError{Reason: ReasonLost})
			case liveness.LeavePath:
				p.drop(c, &ResetError{Reason: ReasonPath})
			default:
				c.act(a)
			}
		}
	}
	return deadline
}

// wanted returns a class that is waiting for a connection. The caller holds mu.
func (p *Peer) wanted() (Class, bool) {
	if p.mode != ModeActive && p.conns.first() == nil {
		return ClassMessages, false
	}
	for class, s := range p.classes {
		// Over TCP each lane is a connection, so the pacing of lanes applies to dialing.
		paced := p.dialer.worked != QUIC && time.Now().Before(s.pace.ready())
		if s.waiters > 0 && p.conns.byClass[class] == nil && !paced {
			return Class(class), true
		}
	}
	return ClassMessages, false
}

// setSilent records whether the connected peer has stopped answering. The caller holds mu.
func (p *Peer) setSilent(silent bool) {
	if p.silent.Swap(silent) == silent {
		return
	}
	if silent {
		p.journal.down(ReasonLost)
		p.t.cfg.Logger.Info("peer is not answering; keeping the connection and probing", "peer", p.name)
	} else {
		p.t.cfg.Logger.Info("peer is answering again", "peer", p.name, "silent_for", time.Since(p.journal.since).Round(time.Millisecond))
		p.journal.up(p.conns.first().info().carrier)
	}
	p.notifyLanes()
}

func (p *Peer) notifyLanes() {
	for _, c := range p.pathChanged {
		notify(c)
	}
}

// event runs f under mu and then has the state machine stepped. It does nothing once ctx has
// ended, so the results of cancelled work are discarded.
func (p *Peer) event(ctx context.Context, f func(now time.Time)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if ctx.Err() == nil {
		f(time.Now())
		p.activity.wake()
	}
}

// drop ends a connection.
func (p *Peer) drop(c connection, why *ResetError) {
	p.event(p.ctx, func(time.Time) { p.disconnect(c, why) })
}

// Wake reports that hosts have traffic for a peer that is silent or down. The peer is probed
// at once, within a rate limit. Wake is cheap enough to be called for each packet.
func (p *Peer) Wake() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.machine.Wake(time.Now()) {
		p.activity.wake()
	}
}

// NetworkChanged reports that the host's addresses or routes may have changed. A peer with an
// endpoint is probed at once if the host now has a new route or source address towards it.
func (t *Tunnel) NetworkChanged() { checkSources(t.dialable.all()) }

// AddressesChanged is like [Tunnel.NetworkChanged] for the peers that are connected, whichever end
// dialed. It visits all of them, so a hub calls it only when the host's own addresses have changed.
func (t *Tunnel) AddressesChanged() { checkSources(t.connected.all()) }

func checkSources(peers []*Peer) {
	for _, p := range peers {
		p.event(p.ctx, func(now time.Time) {
			if p.dialer.sourceChanged(p.conns.first()) {
				p.machine.RouteChanged(now)
			}
		})
	}
}
