package split

import (
	"bytes"
	"errors"
	"io"
	"net"
	"time"

	"sheaf/internal/split/hold"
	"sheaf/internal/split/keepalive"
	"sheaf/internal/split/stream"
	"sheaf/netstack"
)

const (
	// After the peer's reset, the host gets the bytes that preceded it. The host's connection is
	// reset resetLinger after the last of them, which lets them leave the stack. A host that does
	// not read is reset after resetTimeout.
	resetLinger, resetTimeout = 250 * time.Millisecond, 30 * time.Second
	// predecessorTimeout is how long a CONNECT waits for the end of its client's previous connection.
	predecessorTimeout = 5 * time.Second
)

// A conn is the link's side of one split connection, as a [netstack.Stream]. It joins a stream, the
// windows and the MQTT keepalive. The peer's lock guards its fields.
type conn struct {
	peer   *Peer
	side   keepalive.Host
	stream *stream.Stream
	flow   hold.Flow
	mqtt   keepalive.Conn
	meter  meter
	host   resetter // host is nil until the connection is relayed.

	readable, writable chan struct{}
	timer              *time.Timer
	timerAt            time.Duration

	local    bool // local is set while the connection counts in Peer.local.
	blocked  bool // blocked is set while Send waits.
	hostEOF  bool
	sentEOF  bool // sentEOF is set once TryRead has returned io.EOF.
	aborted  bool
	stopping bool // stopping is set once the gateway closes the connection on its own account.

	deliveredAt time.Duration // deliveredAt is when the host last got bytes from the link.
	resetAt     time.Duration // resetAt is when the peer's reset arrived, or 0.

	// An MQTT client's CONNECT waits for predecessor until the deadline. At the broker's end, connect
	// holds its bytes meanwhile.
	client      clientKey
	predecessor *conn
	deadline    time.Duration
	connect     []byte
}

// A resetter is the host's side of a connection, in the stack or a socket.
type resetter interface{ Reset() }

// newConn registers a connection. The caller holds mu.
func (p *Peer) newConn(s *stream.Stream, side keepalive.Host) *conn {
	c := &conn{
		peer: p, side: side, stream: s, flow: p.proxy.policy().NewFlow(s.Key()), mqtt: keepalive.New(side),
		readable: make(chan struct{}, 1), writable: make(chan struct{}, 1), timerAt: stream.Never,
	}
	s.Notify = c.streamChanged
	p.conns[c] = struct{}{}
	p.counts.Opened++
	c.meter.open(&p.counts, side)
	return c
}

// lock takes the peer's lock and returns the time.
func (c *conn) lock() time.Duration {
	c.peer.mu.Lock()
	return c.peer.now()
}

// unlock follows what has changed since lock, and releases the peer's lock.
func (c *conn) unlock() {
	p := c.peer
	now := p.now()
	if local := c.mqtt.Local() && !c.aborted; local != c.local {
		c.local = local
		if local {
			p.local[c.side]++
		} else {
			p.local[c.side]--
		}
	}
	c.schedule(now)
	p.update(now)
	p.mu.Unlock()
}

func (c *conn) streamChanged() {
	if b, err := c.stream.Peek(); len(b) > 0 || err != nil {
		signal(c.readable)
	}
	if c.blocked {
		signal(c.writable)
	}
	if c.resetAt == 0 && c.stream.Err() != nil {
		c.resetAt = max(c.peer.now(), 1)
		c.schedule(c.resetAt)
	}
}

// attach names the host's connection, which is then reset together with c.
func (c *conn) attach(host resetter) {
	c.lock()
	defer c.unlock()
	c.host = host
}

// TryRead implements [netstack.Stream]. It returns the peer's bytes, with pings or answers between them.
func (c *conn) TryRead(b []byte) (int, error) {
	now := c.lock()
	defer c.unlock()
	p := c.peer
	switch {
	case c.aborted:
		return 0, net.ErrClosed
	case c.awaitsPredecessor(now):
		return 0, netstack.ErrWouldBlock
	case len(c.connect) > 0:
		n := copy(b, c.connect)
		c.connect = c.connect[n:]
		if len(c.connect) == 0 {
			c.connect = nil
		}
		c.deliveredAt = now
		return n, nil
	}
	if ping := c.mqtt.Insert(now, p.alive(now)); ping != nil {
		c.meter.ping(&p.counts, c.side)
		return copy(b, ping), nil
	}
	data, err := c.stream.Peek()
	switch {
	case len(data) > 0:
	case err == io.EOF, err == nil && (c.stopping || c.side == keepalive.Client && c.mqtt.LeftQuietly() && c.mqtt.InFlight() == 0):
		// A client that has left gets its end of file here, because its DISCONNECT may wait for long.
		c.sentEOF = true
		return 0, io.EOF
	default: // The timer passes a reset on.
		return 0, netstack.ErrWouldBlock
	}
	n := copy(b, data[:c.mqtt.ToHost(now, data[:min(len(data), len(b))])])
	c.stream.Consume(now, n)
	c.flow.Received(now, b[:n])
	c.meter.data(&p.counts, now, received)
	c.deliveredAt, p.received = now, p.received+uint64(n)
	c.identify(now)
	if c.awaitsPredecessor(now) {
		c.connect = bytes.Clone(b[:n])
		return 0, netstack.ErrWouldBlock
	}
	return n, nil
}

// WaitRead implements [netstack.Stream].
func (c *conn) WaitRead() error {
	<-c.readable
	return nil
}

// Send implements [netstack.Stream]. It takes the pings out of the host's bytes, and writes the rest.
func (c *conn) Send(b []byte) error {
	p := c.peer
	p.cfg.Wake()
	now := c.lock()
	defer c.unlock()
	for len(b) > 0 {
		var cross []byte
		resent, before := c.mqtt.Resent(), len(b)
		cross, b = c.mqtt.FromHost(now, b)
		if len(cross)+len(b) < before || c.mqtt.LeftQuietly() {
			signal(c.readable)
		}
		p.counts.Resent += uint64(c.mqtt.Resent() - resent)
		if len(cross) == 0 {
			continue
		}
		c.meter.data(&p.counts, now, sent)
		c.meter.join(&p.counts, c.stream.Unsent() > 0)
		c.flow.SetPolicy(c.peer.proxy.policy())
		delivery := c.flow.Delivery(now, cross, c.stream.Unsent(), &c.mqtt)
		for c.identify(now); c.side == keepalive.Client && c.awaitsPredecessor(now); {
			now = c.block()
		}
		for {
			switch {
			case c.aborted:
				return net.ErrClosed
			case c.resetAt != 0, c.stopping: // An error would cut off the bytes that the host has yet to get.
				return nil
			case p.draining > 0:
				delivery.Wait = 0
			}
			cross = cross[c.stream.Write(now, cross, delivery):]
			if len(cross) == 0 {
				break
			}
			now = c.block()
		}
	}
	return nil
}

// block releases the lock until Send may be able to continue, and returns the time.
func (c *conn) block() time.Duration {
	c.blocked = true
	c.unlock()
	<-c.writable
	now := c.lock()
	c.blocked = false
	c.mqtt.Excuse(now)
	return now
}

// CloseWrite implements [netstack.Stream].
func (c *conn) CloseWrite() error {
	now := c.lock()
	defer c.unlock()
	c.hostEnded()
	c.stream.CloseWrite(now, c.flow.Close(&c.mqtt))
	return nil
}

// hostEnded records that the host has closed its side. A client that does so while its confirmed
// messages are still held here has probably lost patience with the window.
func (c *conn) hostEnded() {
	if !c.hostEOF && c.side == keepalive.Client && c.mqtt.InFlight() > 0 && c.stream.Unsent() > 0 && c.mqtt.Local() && !c.stopping {
		c.peer.counts.Abandoned++
	}
	c.hostEOF = true
}

// Reset implements [netstack.Stream].
func (c *conn) Reset() {
	now := c.lock()
	defer c.unlock()
	if !c.aborted {
		c.hostEnded()
		c.stream.Reset(now, c.flow.Close(&c.mqtt))
		c.abort()
	}
}

// abort makes the relay's calls fail.
func (c *conn) abort() {
	c.aborted = true
	signal(c.readable)
	signal(c.writable)
}

// Close implements [netstack.Stream].
func (c *conn) Close() {
	now := c.lock()
	defer c.unlock()
	c.close(now)
}

// fail ends a connection whose server could not be reached.
func (c *conn) fail(cause error) {
	now := c.lock()
	defer c.unlock()
	c.peer.counts.Failed++
	if errors.Is(cause, netstack.ErrFull) {
		c.stream.Refuse(now, stream.NoRoom)
	}
	c.close(now)
}

func (c *conn) close(now time.Duration) {
	p := c.peer
	c.stream.Close(now, c.flow.Close(&c.mqtt))
	c.abort()
	c.host, c.predecessor = nil, nil
	delete(p.conns, c)
	if p.clients[c.client] == c {
		delete(p.clients, c.client)
	}
	if c.timer != nil {
		c.timer.Stop()
	}
}

// shutDown closes both directions on the gateway's own account, after the bytes that it has. To a
// broker that looks like a client that went away without a DISCONNECT, so it publishes the will.
func (c *conn) shutDown(now time.Duration) {
	c.stopping = true
	c.stream.CloseWrite(now, c.peer.proxy.policy().Prompt())
	if c.resetAt == 0 {
		c.resetAt = max(now, 1)
	}
	signal(c.readable)
	signal(c.writable)
	c.schedule(now)
}

// hasUndelivered reports whether bytes from the peer wait for the host.
func (c *conn) hasUndelivered() bool {
	b, _ := c.stream.Peek()
	return !c.sentEOF && len(b)+len(c.connect) > 0
}
