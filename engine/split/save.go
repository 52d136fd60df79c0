package split

import (
	"context"
	"slices"
	"time"

	"sheaf/internal/base/carryover"
	"sheaf/internal/base/lifecycle"
	"sheaf/netstack"
)

// This file leaves a peer's session to the gateway's next process, and restore.go continues it there. The peer sees only
// a new epoch, as after a gap.

// Parts implements [carryover.Saver].
func (c *conn) Parts() []carryover.Part {
	c.peer.mu.Lock()
	defer c.peer.mu.Unlock()
	if !c.core.CanSave() {
		return nil
	}
	return []carryover.Part{connPart{c}}
}

type connPart struct{ conn *conn }

// A frozenConn is the state of a connection whose relay has been frozen. Its core takes no further steps, because the
// state of the host's connection no longer shows whether that host has all bytes.
type frozenConn struct {
	*netstack.Frozen
	reset chan struct{} // The connection's first Reset closes reset.
}

// Freeze implements [carryover.Part].
func (p connPart) Freeze(parked func()) {
	c := p.conn
	c.peer.mu.Lock()
	defer c.peer.mu.Unlock()
	c.frozen.Store(&frozenConn{netstack.NewFrozen(parked), make(chan struct{})})
	c.core.Pause()
	lifecycle.Signal(c.readable)
	lifecycle.Signal(c.writable)
}

// unpark makes the reader of a frozen connection return. The caller holds the peer's lock.
func (f *frozenConn) unpark() {
	select {
	case <-f.reset:
	default:
		close(f.reset)
	}
}

// Save implements [carryover.Part]. The stream itself is saved with its peer.
func (p connPart) Save(to carryover.Slot) error {
	c := p.conn
	peer := c.peer
	peer.mu.Lock()
	defer peer.mu.Unlock()
	if c.core.IsAborted() {
		to.Own.IsBroken = true
		return nil
	}

	key := c.stream.Key()
	to.Own.Stream = &carryover.StreamRef{Peer: peer.cfg.Name, Index: len(peer.saved), Remote: peer.remoteOf(key)}
	to.Own.Unsent = slices.Concat(c.frozen.Load().Unsent(), to.Own.Unsent)
	to.Own.IsClosed = c.core.InputHasEnded()
	peer.saved = append(peer.saved, c.core)

	to.Relay.From, to.Relay.To = p.addrs()
	return nil
}

// ExpectRestart leaves the peer's further streams to the next process. They stay within the peer's budget meanwhile.
func (p *Peer) ExpectRestart() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isRestarting = true
}

// Buffered is [stream.Session.Buffered].
func (p *Peer) Buffered() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.link.Session.Buffered()
}

// Freeze makes the session outlast the end of the peer's lanes.
func (p *Peer) Freeze() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isFrozen = true
}

// Save returns the session of a frozen peer, after its relays have been saved. It returns nil without a session, or if
// the last epoch is still running at the deadline: the peer may then have been told of a frame that the streams lack.
func (p *Peer) Save(deadline time.Time) *carryover.Peer {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	defer cancel()

	p.mu.Lock()
	defer p.mu.Unlock()
	for p.endEpoch != nil && ctx.Err() == nil {
		p.await(ctx, p.changed.next())
	}
	if p.endEpoch != nil || !p.link.Agreed {
		return nil
	}

	return &carryover.Peer{
		Name:         p.cfg.Name,
		Token:        p.token,
		PeerToken:    p.peerToken,
		FormerTokens: p.formerTokens,
		Link:         p.link.Save(p.now(), p.saved),
	}
}
