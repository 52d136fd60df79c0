package engine

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"sheaf/engine/wire"
	"sheaf/tunnel"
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
	errNoEchoes = errors.New("the peer's sheaf is too old to answer")
	errNoReply  = fmt.Errorf("no answer within %v", pingTimeout)
)

// An introduction is what this end tells of itself.
type introduction struct {
	program string
	mtu     int
	wall    func() time.Time // the clock that can be set
	unasked bool             // it does so on this lane without a request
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
	s, self := e.echoes, &e.runner.introduction
	if s == nil {
		return dst
	}
	if s.requested != s.wanted {
		s.requested = s.wanted
		dst = wire.AppendEcho(dst, wire.Echo{ID: s.wanted})
	}
	if !s.owed && !(busy && self.unasked) {
		return dst
	}
	wall := self.wall().Round(0)
	if origin := wall.Add(-now); s.owed || origin.Sub(s.origin).Abs() > clockStep {
		s.owed, s.origin = false, origin
		dst = wire.AppendEcho(dst, wire.Echo{Reply: true, ID: s.theirs, Clock: wall.UnixMilli(), MTU: uint16(self.mtu), Program: self.program})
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
		e.runner.reply.Store(&reply{echo, now - e.stream.RTT()/2})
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
func (l *laneRunner) about() *About {
	r := l.reply.Load()
	if r == nil {
		return nil
	}
	offset := time.UnixMilli(r.Clock).Add(l.clock() - r.at).Sub(l.introduction.wall())
	return &About{Program: r.Program, ClockOffset: offset.Round(time.Millisecond), MTU: int(r.MTU)}
}

// ping returns the lane's round trip.
func (l *laneRunner) ping(ctx context.Context) (time.Duration, error) {
	l.mu.Lock()
	e := l.now
	l.mu.Unlock()
	switch {
	case e == nil:
		return 0, errLaneDown
	case e.echoes == nil:
		return 0, errNoEchoes
	}
	ctx, cancel := context.WithTimeoutCause(ctx, pingTimeout, errNoReply)
	defer cancel()
	began, s := l.clock(), e.echoes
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
	return l.clock() - began, nil
}

// Ping asks a peer for a reply on each lane, and waits for 5 s at most. The error says that
// there is no peer of that name.
func (g *Gateway) Ping(ctx context.Context, name string) (Ping, error) {
	g.roster.Lock()
	p := g.peers[name]
	g.roster.Unlock()
	if p == nil {
		return Ping{}, fmt.Errorf("there is no peer %q; \"sheaf status\" lists them", name)
	}
	out := Ping{Lanes: make([]LanePing, len(p.lanes))}
	var errs [tunnel.NumClasses]error
	var all sync.WaitGroup
	for i, l := range p.lanes {
		all.Go(func() { out.Lanes[i].RTT, errs[i] = l.ping(ctx) })
	}
	all.Wait()
	for i, err := range errs {
		out.Lanes[i].Class = tunnel.Class(i).String()
		if err != nil {
			out.Lanes[i].Error = err.Error()
		}
		if err == nil || err == errNoEchoes {
			out.Link = p.tunnel.LatestRTT()
		}
	}
	if s := p.tunnel.Status(); s.Connected {
		out.Carrier, out.About = s.Carrier.String(), p.lanes[tunnel.ClassMessages].about()
	}
	return out, nil
}
