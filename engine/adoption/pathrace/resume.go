package pathrace

import (
	"context"
	"net/netip"

	"sheaf/engine/split/hosttcp"
	"sheaf/engine/ways"
	"sheaf/internal/base/carryover"
)

// This file passes a connection whose race has ended on to the gateway's next process.

// Parts implements [carryover.Saver].
func (e *clientEnd) Parts() []carryover.Part { return carryover.PartsOf(e.Stream) }

// Parts implements [carryover.Saver]. A leg may still be waiting for the server's first bytes. That needs no care: the
// leg's base parks either that reader, which then holds no bytes, or the relay's reader behind those bytes.
func (e *serverEnd) Parts() []carryover.Part {
	c := e.conn
	if !isClosed(e.settled) || c.chosen == nil || isClosed(e.broken) || c.ctx.Err() != nil {
		return nil
	}
	return carryover.PartsOf(c.chosen.stream, carryover.SaveFunc(c.save))
}

func (c *conn) save(to carryover.Slot) error {
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	to.Relay.From = c.client
	to.Relay.To = c.server.cfg.Address
	to.Relay.Race = &carryover.Race{
		IsDirect: c.chosen == c.direct, IsConfined: c.isConfined.Load(), IsTentative: c.isTentative,
		Began: c.began, PlacedAt: c.placedAt, Attempt: c.plan.attempt.Save(),
		Kind: uint8(c.kind()), Dialogue: c.watcher.Save(),
	}
	if c.kind() == 0 {
		to.Relay.Race.Head = c.head
	}
	return nil
}

// A Resumed is a connection of the gateway's previous process.
type Resumed struct {
	Saved  *carryover.Race
	Client netip.AddrPort
	// Stream has the client's bytes. Host is the TCP connection below it, or nil if that has ended.
	Stream Stream
	Host   hosttcp.Stream
	Leg    Leg
}

// Resume takes a connection over, and returns the function that relays it until it or ctx ends. It returns nil, and
// leaves the streams alone, if the connection is on a direct path that its client no longer has.
func (s *Server) Resume(ctx context.Context, r Resumed) (relay func()) {
	saved := r.Saved
	// Access can differ from that in the previous process, so a direct connection must pass the gate again.
	access := AccessAll
	if saved.IsDirect {
		access = s.cfg.Gate.Access(r.Client)
	}
	if s.isBarred(access, Traffic(saved.Kind)) {
		return nil
	}

	s.observe()
	c := newConn(ctx, s, r.Client, saved.Began)
	// The client may have sent nothing yet. [serverEnd.Send] then checks its first bytes.
	c.needsTLS = access == AccessTLS
	c.restore(saved, r.Leg)
	c.watcher.Resume(saved.Dialogue)
	if r.Host != nil {
		c.accept(r.Host)
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	s.traffic.seen |= c.kind()
	s.conns.add(c)
	s.conns.place(c)
	return func() {
		c.relayResumed(r.Stream)
		s.remove(c)
	}
}

// restore gives a new connection the state that follows a race.
func (c *conn) restore(saved *carryover.Race, stream Leg) {
	c.isConfined.Store(saved.IsConfined)
	c.kindSeen.Store(uint32(saved.Kind))
	c.head = saved.Head
	c.plan.attempt = ways.RestoreAttempt(&saved.Attempt)
	c.placedAt = saved.PlacedAt
	c.isTentative = saved.IsTentative

	c.chosen = &leg{stream: stream}
	if saved.IsDirect {
		c.path = pathDirect
		c.direct = c.chosen
	} else {
		c.path = pathTunnel
		c.tunnel = c.chosen
	}
	c.carrying.Store(c.chosen)
	close(c.decided)
}

// relayResumed is like [conn.serve] for a connection that has no race to run.
func (c *conn) relayResumed(stream Stream) {
	defer c.cancel()
	defer c.watcher.ServerEnded()

	end := newServerEnd(c)
	end.isPastReply = true
	end.settle()
	defer context.AfterFunc(c.ctx, end.abort)()

	client := &clientEnd{Stream: stream, host: stream, clock: c.server.now}
	defer context.AfterFunc(c.ctx, client.Reset)()
	c.server.cfg.Splicer.Splice(client, end)
}
