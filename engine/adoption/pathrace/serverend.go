package pathrace

import (
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"sheaf/engine/ways/dialogue"
	"sheaf/netstack"
)

// A serverEnd is the [netstack.Stream] to which a client is spliced. It passes the client's bytes to the race until
// the race has ended, and then forwards all calls to the chosen leg.
type serverEnd struct {
	conn *conn
	// settled is closed once the race has ended, and the chosen leg has been given all that was held.
	settled chan struct{}
	// broken is closed by Reset.
	broken   chan struct{}
	breaking sync.Once
	// isPastReply is set once the bytes that the leg has read ahead are used up. The reading goroutine owns it.
	isPastReply bool
}

func newServerEnd(c *conn) *serverEnd {
	return &serverEnd{conn: c, settled: make(chan struct{}), broken: make(chan struct{})}
}

// settle is called when the race has ended. If the client has reset its connection meanwhile,
// settle resets the chosen leg now that the leg has been given the held bytes.
func (e *serverEnd) settle() {
	close(e.settled)
	if isClosed(e.broken) {
		e.abort()
	}
}

// abort resets the chosen leg, as soon as there is one.
func (e *serverEnd) abort() {
	c := e.conn
	<-c.decided
	switch l := c.chosen; {
	case l == nil:
	case l == c.tunnel:
		c.resetTunnelLeg(l)
	default:
		l.stream.Reset()
	}
}

// TryRead implements [netstack.Stream].
func (e *serverEnd) TryRead(b []byte) (int, error) {
	switch {
	case e.isPastReply:
		return e.conn.chosen.stream.TryRead(b)
	case !isClosed(e.conn.decided):
		return 0, netstack.ErrWouldBlock
	}
	switch l := e.conn.chosen; {
	case l == nil:
		return 0, net.ErrClosed
	case !isClosed(l.replied):
		return 0, netstack.ErrWouldBlock
	case l.err != nil:
		return 0, l.err
	default:
		n := copy(b, l.reply)
		l.reply = l.reply[n:]
		if len(l.reply) == 0 {
			l.reply = nil
			e.isPastReply = true
		}
		return n, nil
	}
}

// WaitRead implements [netstack.Stream].
func (e *serverEnd) WaitRead() error {
	if e.isPastReply {
		return e.conn.chosen.stream.WaitRead()
	}
	err := e.await(e.conn.decided)
	if err != nil || e.conn.chosen == nil {
		return err
	}
	return e.await(e.conn.chosen.replied)
}

// await waits until a channel is closed, or fails after a reset.
func (e *serverEnd) await(done <-chan struct{}) error {
	select {
	case <-done:
		return nil
	case <-e.broken:
		return net.ErrClosed
	}
}

// awaitLeg returns the chosen leg once it may be written to.
func (e *serverEnd) awaitLeg() (Leg, error) {
	if err := e.await(e.settled); err != nil {
		return nil, err
	}
	if e.conn.chosen == nil {
		return nil, net.ErrClosed
	}
	return e.conn.chosen.stream, nil
}

// Send implements [netstack.Stream].
func (e *serverEnd) Send(b []byte) error {
	c := e.conn
	c.classify(b)
	if !isClosed(c.decided) && e.hold(slices.Clone(b)) {
		return nil
	}
	stream, err := e.awaitLeg()
	if err != nil {
		return err
	}
	if c.needsTLS && c.chosen == c.direct && c.kind() == TrafficUnencrypted {
		c.cancel()
		return net.ErrClosed
	}
	return stream.Send(b)
}

// hold passes owned bytes to the race, and reports false if the race has ended.
func (e *serverEnd) hold(b []byte) bool {
	c := e.conn
	return c.post(c.input, func(now time.Duration) {
		if len(c.held) == 0 {
			c.race.greetedAt = now
		}
		if len(c.held) == 0 || c.race.isUnfinished {
			c.race.continuedAt = now
		}
		c.held = append(c.held, b...)
		c.race.greeting = dialogue.GreetingOf(c.held)
		c.race.isUnfinished = dialogue.IsUnfinished(c.held)
		c.race.isFragment = len(c.held) < dialogue.MinGreetingLength
	})
}

// CloseWrite implements [netstack.Stream].
func (e *serverEnd) CloseWrite() error {
	c := e.conn
	c.hasClientEnded.Store(true)
	isHeld := c.post(c.input, func(now time.Duration) {
		c.race.client = clientClosed
		c.race.closedAt = now
	})
	if isHeld {
		return nil
	}
	stream, err := e.awaitLeg()
	if err != nil {
		return err
	}
	return stream.CloseWrite()
}

// Flush implements [Stream]. The relay calls it once the client's connection has broken.
func (e *serverEnd) Flush() {
	e.noteBreak()
	if stream, err := e.awaitLeg(); err == nil {
		stream.Flush()
		e.awaitReply()
	}
}

// awaitReply delays the leg's reset for a client that has not waited for the answer to its login. The reset would
// discard a refusal. Such a client resets its connection if it closes with unread bytes, such as a greeting.
func (e *serverEnd) awaitReply() {
	c := e.conn
	_, link := c.server.observe()
	if link.down {
		return
	}
	ctx, cancel := context.WithTimeout(c.ctx, link.headStart())
	defer cancel()
	c.watcher.AwaitReply(ctx)
}

// noteBreak notifies the race that the client is gone.
func (e *serverEnd) noteBreak() {
	c := e.conn
	c.hasClientEnded.Store(true)
	c.post(c.events, func(time.Duration) { c.race.client = clientBroken })
}

// Reset implements [netstack.Stream]. The leg is reset after the bytes that the race still holds.
func (e *serverEnd) Reset() {
	e.breaking.Do(func() {
		e.noteBreak()
		close(e.broken)
	})
	if isClosed(e.settled) {
		e.abort()
	}
}

// Close implements [netstack.Stream].
func (e *serverEnd) Close() {
	e.conn.workers.Wait()
	if l := e.conn.chosen; l != nil {
		l.stream.Close()
	}
}
