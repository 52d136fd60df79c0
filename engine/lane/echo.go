package lane

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sheaf/engine/status"
	"sheaf/engine/wire"
)

// Echoes measure the round trip of a lane and describe each end to the other (SPEC.md section 13).

// clockStep is how far the wall clock must jump for the peer to be informed. A router
// without a battery connects first and sets its clock afterwards.
const clockStep = time.Second

var (
	errLaneDown = errors.New("down")
	errNoReply  = errors.New("no answer")
)

// An Identity describes this gateway to its peer.
type Identity struct {
	Program  string
	MTU      int
	Wall     func() time.Time // Wall reads the wall clock.
	Announce bool             // Announce sends the identity without a request.
}

// A reply is the peer's latest echo reply, with the estimated time at which it was sent.
type reply struct {
	wire.Echo
	at time.Duration
}

// echoes is the echo state of an epoch. At most one request and one reply wait to be sent.
type echoes struct {
	wanted, requested, answered uint32        // These are IDs of our requests.
	changed                     chan struct{} // changed is closed and replaced when answered grows.
	theirs                      uint32        // theirs is the ID of the peer's last request.
	owed                        bool          // owed is set while a reply is due.
	origin                      time.Time     // origin is the gateway's start according to our last reply.
}

// appendEchoes appends the echoes that are due. A clock step is only announced while the
// lane is busy, so that an idle link stays idle. The caller holds mu.
func (e *epoch) appendEchoes(dst []byte, now time.Duration) []byte {
	s := &e.echoes
	self := &e.lane.Self
	if s.requested != s.wanted && !e.core.Path().Silent {
		s.requested = s.wanted
		dst = wire.AppendEcho(dst, wire.Echo{ID: s.wanted})
	}

	watchesClock := self.Announce && e.lane.Queue.Bytes() > 0
	if !s.owed && !watchesClock {
		return dst
	}

	wall := self.Wall().Round(0)
	origin := wall.Add(-now)
	stepped := origin.Sub(s.origin).Abs() > clockStep
	if s.owed || stepped {
		s.owed = false
		s.origin = origin
		dst = wire.AppendEcho(dst, wire.Echo{
			Reply:   true,
			ID:      s.theirs,
			Clock:   wall.UnixMilli(),
			MTU:     uint16(self.MTU),
			Program: self.Program,
		})
	}
	return dst
}

// takeEcho handles the echo at the start of b and returns its length. The caller holds mu.
func (e *epoch) takeEcho(now time.Duration, b []byte) (int, error) {
	s := &e.echoes
	echo, n, err := wire.ParseEcho(b)
	switch {
	case err != nil:
	case echo.Reply:
		e.lane.reply.Store(&reply{echo, now - e.core.Path().RTT/2})
		e.lane.Settings.Introduced()
		// An announcement repeats an old ID, so only the reply to an outstanding request wakes Ping.
		if echo.ID > s.answered && echo.ID <= s.requested {
			close(s.changed)
			s.answered = echo.ID
			s.changed = make(chan struct{})
		}
	default:
		s.theirs = echo.ID
		s.owed = true
		e.wake()
	}
	return n, err
}

// About returns the peer's description of itself from the latest epoch, or nil.
func (l *Lane) About() *status.About {
	r := l.reply.Load()
	if r == nil {
		return nil
	}
	offset := time.UnixMilli(r.Clock).Add(l.Clock() - r.at).Sub(l.Self.Wall())
	return &status.About{Program: r.Program, ClockOffset: offset.Round(time.Millisecond), MTU: int(r.MTU)}
}

// Ping measures a round trip through the stream and the peer's reader and writer.
func (l *Lane) Ping(ctx context.Context) (time.Duration, error) {
	e := l.currentEpoch()
	if e == nil {
		return 0, errLaneDown
	}

	l.WakeIfDown()
	timeout := pingTimeout(e.stream.Path()).Round(time.Second)
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("%w within %v", errNoReply, timeout))
	defer cancel()

	began := l.Clock()
	s := &e.echoes
	e.mu.Lock()
	s.wanted++
	e.wake()

	for id := s.wanted; s.answered < id; {
		changed := s.changed
		e.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return 0, context.Cause(ctx)
		}
		e.mu.Lock()
	}
	e.mu.Unlock()
	return l.Clock() - began, nil
}
