package tunnel

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sheaf/internal/base/lifecycle"
)

// A laneTable holds a peer's lanes, and hands them to the callers of [Peer.Lane]. The peer's mutex
// guards it, and the caller of each method holds that unless the method says otherwise.
type laneTable struct {
	peer        *Peer
	classes     [NumClasses]classState
	epoch       uint64        // The number of the last lane that this end opened.
	changed     chan struct{} // It is closed and replaced to wake the callers of next.
	pathChanged [NumClasses]chan struct{}
}

// A classState holds the lanes of one class.
type classState struct {
	offered *Lane // It is open, and Peer.Lane has not returned it yet.
	active  *Lane
	waiters int
	retired bool // Peer.Lane has yet to return ErrStandby.
	pace    pacer
}

func (lt *laneTable) init(p *Peer) {
	lt.peer = p
	lt.changed = make(chan struct{})
	for class := range lt.pathChanged {
		lt.pathChanged[class] = make(chan struct{}, 1)
	}
}

// next resets the lane of a class and waits for another. It releases mu meanwhile.
func (lt *laneTable) next(ctx context.Context, class Class) (*Lane, error) {
	p := lt.peer
	s := &lt.classes[class]
	if s.active != nil {
		lt.end(s.active, ReasonSuperseded, &ResetError{Reason: ReasonSuperseded})
	}

	s.waiters++
	defer func() { s.waiters-- }()

	for !p.closed {
		if err := ctx.Err(); err != nil {
			if last := p.failureLog.lastErr; last != nil {
				err = fmt.Errorf("%w; last failure: %w", err, last)
			}
			return nil, err
		}
		if s.retired {
			s.retired = false
			return nil, ErrStandby
		}

		// The pause after a declined lane delays the opening of the next one, but not a lane that is already open.
		wait := time.Until(s.pace.ready())
		if s.offered != nil {
			wait = time.Until(s.pace.allowed())
		}

		switch c := p.conns.byClass[class]; {
		case wait <= 0 && s.offered != nil:
			s.active = s.offered
			s.offered = nil
			s.pace.started(time.Now())
			return s.active, nil
		case wait <= 0 && c != nil && c.info().dialed && c.info().multiplexed():
			lt.openOn(ctx, c, class)
		default:
			p.activity.wake()
			lt.await(ctx, wait)
		}
	}

	return nil, ErrClosed
}

// await releases mu until something changes, ctx ends, or a positive wait has passed.
func (lt *laneTable) await(ctx context.Context, wait time.Duration) {
	p := lt.peer
	var expired <-chan time.Time
	if wait > 0 {
		expired = time.After(wait)
	}

	changed := lt.changed
	p.mu.Unlock()
	defer p.mu.Lock()

	select {
	case <-changed:
	case <-expired:
	case <-ctx.Done():
	}
}

// broadcast wakes the callers of next and the supervisor.
func (lt *laneTable) broadcast() {
	close(lt.changed)
	lt.changed = make(chan struct{})
	lt.peer.activity.wake()
}

// nextHeader numbers a lane that this end opens.
func (lt *laneTable) nextHeader(class Class) header {
	lt.epoch++
	return header{class: class, instance: lt.peer.t.instance, epoch: lt.epoch}
}

// openOn opens and offers a lane on a connection in use. It releases mu meanwhile.
func (lt *laneTable) openOn(ctx context.Context, c connection, class Class) {
	p := lt.peer
	h := lt.nextHeader(class)

	p.mu.Unlock()
	l, err := c.open(ctx, h)
	p.mu.Lock()

	switch {
	case err == nil && p.conns.has(c):
		lt.classes[class].offered = l
	case err == nil: // The connection was replaced or ended while mu was released.
		l.stream.abort(ReasonSuperseded)
	case ctx.Err() == nil:
		p.conns.disconnect(c, resetOf(err))
	}
}

// offer ends the lanes of a class, and offers l in their place unless it is nil.
func (lt *laneTable) offer(class Class, l *Lane) {
	s := &lt.classes[class]
	for _, old := range []*Lane{s.active, s.offered} {
		if old != nil {
			lt.end(old, ReasonSuperseded, &ResetError{Reason: ReasonSuperseded})
		}
	}

	s.offered = l
	lt.broadcast()
}

// end resets a lane unless it has already ended, and forgets it.
func (lt *laneTable) end(l *Lane, code Reason, err error) {
	if l.ended.CompareAndSwap(nil, &laneEnd{err}) {
		l.stream.abort(code)
	}
	lt.peer.noteEnd(err) // The lane's owner may ask for the status before the connection's end has been processed.

	s := &lt.classes[l.class]
	if s.active == l {
		s.active = nil
	}
	if s.offered == l {
		s.offered = nil
	}

	// A TCP connection ends with its only lane.
	if !l.conn.info().multiplexed() {
		lt.peer.conns.forget(l.conn, l.ended.Load().err)
	}
}

// endOn ends the lanes that a connection carries.
func (lt *laneTable) endOn(c connection, why *ResetError) {
	for _, s := range lt.classes {
		for _, l := range []*Lane{s.active, s.offered} {
			if l != nil && l.conn == c {
				lt.end(l, why.Reason, why)
			}
		}
	}
}

// close ends the lanes that are in use, because the peer is being closed.
func (lt *laneTable) close(why Reason) {
	for _, s := range lt.classes {
		if s.active != nil {
			lt.end(s.active, why, ErrClosed)
		}
	}
}

// retire makes the next request for each class fail with ErrStandby.
func (lt *laneTable) retire() {
	for class := range lt.classes {
		lt.classes[class].retired = true
	}
}

// resetBackoff ends the pauses after declined lanes.
func (lt *laneTable) resetBackoff() {
	for class := range lt.classes {
		lt.classes[class].pace.resetBackoff()
	}
}

// declining reports whether a class is pausing after a declined lane.
func (lt *laneTable) declining() bool {
	return slices.ContainsFunc(lt.classes[:], func(s classState) bool { return s.pace.pause > 0 })
}

// wanted returns a class that is waiting for a connection.
func (lt *laneTable) wanted() (Class, bool) {
	p := lt.peer
	if p.mode != ModeActive && p.conns.first() == nil {
		return ClassMessages, false
	}

	for class, s := range lt.classes {
		// Over TCP each lane is a connection, so the pacing of lanes applies to dialing.
		paced := p.dialer.lastTransport != QUIC && time.Now().Before(s.pace.ready())
		if s.waiters > 0 && p.conns.byClass[class] == nil && !paced {
			return Class(class), true
		}
	}
	return ClassMessages, false
}

// toDial returns the class that a new TCP connection should carry: one that waits for a connection,
// or else the first whose connection is silent.
func (lt *laneTable) toDial() Class {
	if class, ok := lt.wanted(); ok {
		return class
	}

	for class, c := range lt.peer.conns.byClass {
		if c != nil && c.info().silent.Load() {
			return Class(class)
		}
	}
	return ClassMessages
}

// notifyPath tells the lanes that their path has changed. It does not need mu.
func (lt *laneTable) notifyPath() {
	for _, c := range lt.pathChanged {
		lifecycle.Signal(c)
	}
}
