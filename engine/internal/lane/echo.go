package lane

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sheaf/engine/internal/status"
	"sheaf/engine/wire"
)

// How the ends of a lane tell about themselves, and measure its round trip (SPEC.md section 13).

const (
	// pingTimeout is how long a reply is waited for: half of what a Client waits.
	pingTimeout = 5 * time.Second
	// clockStep is by how much a clock has to be set for the peer to be told anew. A router
	// without a battery connects first, and learns the time then.
	clockStep = time.Second
)

var (
	errLaneDown = errors.New("down")
	ErrNoEchoes = errors.New("the peer's sheaf is too old to answer")
	errNoReply  = fmt.Errorf("no answer within %v", pingTimeout)
)

// An Identity is what this end tells of itself.
type Identity struct {
	Program  string
	MTU      int
	Wall     func() time.Time // the clock that can be set
	Announce bool             // it does so on this lane without a request
}

// A reply is the peer's last, and when it was written by the gateway's clock.
type reply struct {
	wire.Echo
	at time.Duration
}

// echoes are those of an epoch. However many are asked for, one of each kind waits.
type echoes struct {
	wanted, requested, answered uint32        // IDs of this end's requests
	changed                     chan struct{} // closed and replaced with answered
	theirs                      uint32        // of the peer's last
	owed                        bool          // a reply
	origin                      time.Time     // the wall clock less the gateway's, at the last reply
}

// appendEchoes appends those that are due; busy is whether packets are being sent. mu is held.
func (e *epoch) appendEchoes(dst []byte, now time.Duration, busy bool) []byte {
	s, self := e.echoes, &e.lane.Self
	if s == nil {
		return dst
	}
	if s.requested != s.wanted {
		s.requested = s.wanted
		dst = wire.AppendEcho(dst, wire.Echo{ID: s.wanted})
	}
	if !s.owed && !(busy && self.Announce) {
		return dst
	}
	wall := self.Wall().Round(0)
	if origin := wall.Add(-now); s.owed || origin.Sub(s.origin).Abs() > clockStep {
		s.owed, s.origin = false, origin
		dst = wire.AppendEcho(dst, wire.Echo{Reply: true, ID: s.theirs, Clock: wall.UnixMilli(), MTU: uint16(self.MTU), Program: self.Program})
	}
	return dst
}

// takeEcho heeds the echo that b begins with, if it does, and returns its length. mu is held.
func (e *epoch) takeEcho(now time.Duration, b []byte) (int, error) {
	s := e.echoes
	if s == nil {
		return 0, nil
	}
	echo, n, err := wire.ParseEcho(b)
	switch {
	case n == 0:
	case echo.Reply:
		e.lane.reply.Store(&reply{echo, now - e.stream.RTT()/2})
		if echo.ID > s.answered && echo.ID <= s.requested {
			close(s.changed)
			s.answered, s.changed = echo.ID, make(chan struct{})
		}
	default:
		s.theirs, s.owed = echo.ID, true
		e.wake()
	}
	return n, err
}

// about returns what the peer has told in the last epoch, or nil.
func (l *Lane) About() *status.About {
	r := l.reply.Load()
	if r == nil {
		return nil
	}
	offset := time.UnixMilli(r.Clock).Add(l.Clock() - r.at).Sub(l.Self.Wall())
	return &status.About{Program: r.Program, ClockOffset: offset.Round(time.Millisecond), MTU: int(r.MTU)}
}

// ping returns the lane's round trip.
func (l *Lane) Ping(ctx context.Context) (time.Duration, error) {
	e := l.currentEpoch()
	switch {
	case e == nil:
		return 0, errLaneDown
	case e.echoes == nil:
		return 0, ErrNoEchoes
	}
	ctx, cancel := context.WithTimeoutCause(ctx, pingTimeout, errNoReply)
	defer cancel()
	began, s := l.Clock(), e.echoes
	e.mu.Lock()
	s.wanted++
	e.wake()
	for id := s.wanted; s.answered < id; e.mu.Lock() {
		changed := s.changed
		e.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
	}
	e.mu.Unlock()
	return l.Clock() - began, nil
}
