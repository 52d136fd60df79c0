package split

import (
	"io"
	"net"
	"time"

	"sheaf/engine/internal/monitor"
	"sheaf/internal/estimate"
	"sheaf/internal/split/hold"
	"sheaf/internal/split/keepalive"
	"sheaf/internal/split/stream"
	"sheaf/netstack"
)

// A conn is the link's side of one split connection, as a [netstack.Stream]. It joins a stream, the
// windows and the MQTT keepalive. The peer's lock guards its fields.
type conn struct {
	peer   *Peer
	side   keepalive.Host
	stream *stream.Stream
	flow   hold.Flow
	mqtt   keepalive.Conn
	meter  estimate.Conn
	host   hostConn // host is nil until the connection is relayed.
	order  order
	ending ending
	check  hostCheck

	standing keepalive.Standing // standing is its part in Peer.census.

	readable, writable chan struct{}
	timer              *time.Timer
	timerAt            time.Duration
	cancelDial         func() // cancelDial is set while the server's end connects.
	turn               *turn  // turn is set at the server's end until the server has answered.

	blocked      bool // blocked is set while Send waits.
	hostFIN      bool // hostFIN is set once the host has sent a FIN, even if bytes before it are unread.
	hostRST      bool // hostRST is the same for a reset.
	hostEOF      bool
	sentEOF      bool // sentEOF is set once TryRead has returned io.EOF.
	aborted      bool
	stopping     bool   // stopping is set once the gateway closes the connection on its own account.
	answered     bool   // answered is set once the client's end has noted the stream's outcome.
	serverClosed bool   // serverClosed is set once it has noted the server's close.
	hint         uint16 // hint is the peer's, as mqtt knows it.

	// followed counts the bytes at the front of the stream that mqtt has seen ahead of TryRead.
	followed int
	// delivering is set from a TryRead that returned bytes until the next, while the relay writes them.
	delivering  bool
	delivered   int64         // delivered counts those bytes.
	deliveredAt time.Duration // deliveredAt is when the host last got bytes from the link.
	sentAt      time.Duration // sentAt is when the host last sent some.
	unblockedAt time.Duration // unblockedAt is when Send last stopped waiting.
}

// newConn registers a connection. The caller holds mu.
func (p *Peer) newConn(s *stream.Stream, side keepalive.Host) *conn {
	c := &conn{
		peer: p, side: side, stream: s, flow: p.proxy.policy().NewFlow(s.Key()), mqtt: keepalive.New(side),
		readable: make(chan struct{}, 1), writable: make(chan struct{}, 1), timerAt: stream.Never,
	}
	c.flow.Watch(&p.repeats)
	s.Notify = c.streamChanged
	p.conns[s] = c
	p.counts.Opened++
	p.lastOpened = p.now()
	c.openMeter()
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
	c.recount()
	c.chargeClient()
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
	now := c.peer.now()
	if hint := c.stream.Hint(); hint != c.hint {
		c.hint = hint
		c.mqtt.SetHint(hint)
		c.schedule(now)
		signal(c.readable)
	}
	if c.side == keepalive.Client {
		c.noteServer(now)
	} else {
		c.noteArrival()
	}
	if c.stream.Err() != nil {
		c.beginReset(now)
	}
}

// sendHint passes the keepalive's hint to the peer, if it has changed.
func (c *conn) sendHint(now time.Duration) {
	policy := c.peer.proxy.policy()
	hint, due := c.mqtt.Hint(policy.Holds())
	c.stream.SetHint(hint)
	switch {
	case due <= now:
		c.stream.Hasten(now, policy.Prompt())
	case due != keepalive.Never: // It has no kind, so the frame that takes it along need not ask for an acknowledgement.
		c.stream.Hasten(now, stream.Delivery{Wait: due - now})
	}
}

// TryRead implements [netstack.Stream]. It returns the peer's bytes, with pings or answers between them.
func (c *conn) TryRead(b []byte) (int, error) {
	now := c.lock()
	defer c.unlock()
	p := c.peer
	c.delivering = false
	switch {
	case c.aborted:
		return 0, net.ErrClosed
	case c.side == keepalive.Broker && c.awaitsPredecessor(now):
		return 0, netstack.ErrWouldBlock
	}
	if c.followed == 0 {
		if ping := c.mqtt.Insert(now, c.isPeerAlive(now)); ping != nil {
			c.countPing(now)
			c.checkHostBy(now + checkInterval)
			return copy(b, ping), nil
		}
	}
	data, err := c.stream.Peek()
	// A client that has left gets its end of file here, because its DISCONNECT may wait for long.
	hasLeft := c.side == keepalive.Client && c.mqtt.LeftQuietly() && c.mqtt.InFlight() == 0
	switch {
	case len(data) > 0:
	case err == io.EOF, err == nil && (c.stopping || hasLeft):
		c.sentEOF = true
		return 0, io.EOF
	default: // The timer passes a reset on.
		return 0, netstack.ErrWouldBlock
	}
	data = data[:min(len(data), len(b))]
	if c.followed == 0 {
		c.followed = c.mqtt.ToHost(now, data)
	}
	n := copy(b, data[:min(len(data), c.followed)])
	c.followed -= n
	c.stream.Consume(now, n)
	c.flow.Received(now, b[:n])
	c.countRead(now, n)
	c.delivering, c.deliveredAt = true, now
	c.delivered += int64(n)
	c.checkHostBy(now + checkInterval)
	p.received += uint64(n)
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
	c.sentAt = now
	c.endTurn()
	for len(b) > 0 {
		var cross []byte
		resent, inFlight, before := c.mqtt.Resent(), c.mqtt.InFlight(), len(b)
		cross, b = c.mqtt.FromHost(now, b)
		if len(cross)+len(b) < before || c.mqtt.LeftQuietly() {
			signal(c.readable)
		}
		c.countImpatience(uint64(c.mqtt.Resent()-resent), 0)
		c.sendHint(now)
		c.probePeer(now, len(cross) == 0)
		if len(cross) == 0 {
			continue
		}
		c.flow.SetPolicy(c.peer.proxy.policy())
		c.flow.SetRoundTrip(p.rtt)
		delivery := c.flow.Delivery(now, cross, c.stream.Unsent(), &c.mqtt)
		c.countImpatience(uint64(c.flow.TakeRepeated()), 0)
		c.countWrite(now, len(cross), delivery.Kind, inFlight)
		if c.side == keepalive.Client {
			c.identify(now)
			if c.awaitsOutcome() && c.mqtt.OnlyConnect() { // The CONNACK will not wait for a window.
				c.recordAttempt(monitor.Pending)
			}
			if c.hostIsClosing() {
				c.noteClosed()
			}
			for !c.aborted && c.awaitsPredecessor(now) {
				now = c.block()
			}
		}
		for {
			switch {
			case c.aborted:
				return net.ErrClosed
			case c.ending.resetAt != 0: // An error would cut off the bytes that the host has yet to get.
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
	c.blocked, c.unblockedAt = false, now
	c.mqtt.Excuse(now)
	return now
}

// CloseWrite implements [netstack.Stream].
func (c *conn) CloseWrite() error {
	now := c.lock()
	defer c.unlock()
	c.hostEnded()
	switch {
	case c.ending.hostBroken && !c.hostFIN: // A reset reads like an end of file after a failed write. The relay passes it on next.
	case c.hasGivenUp(now):
		c.stream.Reset(now, c.flow.Close(&c.mqtt))
	default:
		c.stream.CloseWrite(now, c.flow.Close(&c.mqtt))
	}
	if c.hostRST {
		c.checkHostBy(now + pollInterval)
	}
	c.checkHostBy(now + checkInterval)
	return nil
}

// hostEnded records that the host has closed its side. A client that does so while its confirmed
// messages are still held here has probably lost patience with the window.
func (c *conn) hostEnded() {
	if !c.hostEOF && c.side == keepalive.Client && c.mqtt.InFlight() > 0 && c.stream.Unsent() > 0 && c.mqtt.Local() {
		c.countImpatience(0, 1)
	}
	c.hostEOF = true
	if c.side == keepalive.Client {
		c.noteClosed()
	}
	signal(c.readable)
}

// Reset implements [netstack.Stream].
func (c *conn) Reset() {
	now := c.lock()
	defer c.unlock()
	if !c.aborted {
		c.reset(now)
	}
}

func (c *conn) reset(now time.Duration) {
	c.hostEnded()
	c.stream.Reset(now, c.flow.Close(&c.mqtt))
	c.abort()
}

// abort makes the relay's calls fail.
func (c *conn) abort() {
	if c.awaitsOutcome() {
		c.recordAttempt(monitor.Unknown)
	}
	c.aborted = true
	if c.cancelDial != nil {
		c.cancelDial()
	}
	signal(c.readable)
	signal(c.writable)
}

// Close implements [netstack.Stream].
func (c *conn) Close() {
	now := c.lock()
	defer c.unlock()
	c.close(now)
}

func (c *conn) close(now time.Duration) {
	p := c.peer
	c.abort()
	c.endTurn()
	c.stream.Close(now, c.flow.Close(&c.mqtt))
	c.host = nil
	c.meter.Close()
	delete(p.conns, c.stream)
	if c.side == keepalive.Client && !c.stream.Detached() {
		c.stream.Forgotten = c.unregister // A successor must still follow the bytes that are on their way.
	} else {
		c.unregister()
	}
	if c.timer != nil {
		c.timer.Stop()
	}
	p.wakeClients()
}

// shutDown closes both directions on the gateway's own account, after the bytes that it has. To a
// broker that looks like a client that went away without a DISCONNECT, so it publishes the will.
func (c *conn) shutDown(now time.Duration) {
	c.stopping = true
	c.stream.CloseWrite(now, c.peer.proxy.policy().Prompt())
	c.beginReset(now)
	signal(c.readable)
	signal(c.writable)
}

// hasUndelivered reports whether bytes from the peer wait for the host.
func (c *conn) hasUndelivered() bool {
	b, _ := c.stream.Peek()
	return !c.sentEOF && len(b) > 0
}
