package pathrace

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"sheaf/engine/split/hosttcp"
	"sheaf/engine/ways"
	"sheaf/engine/ways/dialogue"
	"sheaf/netstack"
)

// pollInterval is how often a race looks at the tunnel while nothing else happens.
const pollInterval = 500 * time.Millisecond

// deviceKeepalive detects a device that has restarted, but lets a device sleep for four hours.
// The probes stay on the local network.
var deviceKeepalive = net.KeepAliveConfig{Enable: true, Idle: 2 * time.Minute, Interval: 2 * time.Minute, Count: 127}

// An event changes a race. It runs in the race's goroutine.
type event func(now time.Duration)

// A conn is one client's connection. It runs the race in a goroutine of its own, while the client is spliced to a
// [serverEnd].
type conn struct {
	server *Server
	client netip.AddrPort
	began  time.Duration
	// isConfined is set once the direct path is known to be closed to the connection (access.go).
	isConfined atomic.Bool
	// kindSeen is the result of [conn.kind]. head has the first bytes until they show that kind, and is owned.
	kindSeen atomic.Uint32
	head     []byte
	// plan is changed only by the race's goroutine, under the server's lock.
	plan plan
	// watcher finds out whether the client can use the connection.
	watcher *dialogue.Watcher
	// ctx ends when the gateway resets the connection.
	ctx    context.Context
	cancel context.CancelFunc

	// The race's goroutine owns the fields from here to isInconclusive.
	race           race
	tunnel, direct *leg
	// tunnelErr and directErr are why the last attempt on each path has ended.
	tunnelErr, directErr error
	// held has the bytes that the client has sent so far, and is owned.
	held       []byte
	host       hosttcp.Stream // host is nil until the client's handshake is complete.
	isAdmitted bool
	// needsTLS is set if the direct leg may carry only TLS. It does not change once the race has ended.
	needsTLS bool
	// isInconclusive is set if the direct path is used although the tunnel has not failed.
	isInconclusive bool

	events chan event
	// input has the events that carry bytes. It is not read while held is full.
	input chan event
	// superseded has a token once the client has begun another connection.
	superseded chan struct{}
	// admission receives nil if the client's SYN is to be accepted, and otherwise the reason to refuse it.
	admission chan error
	// decided is closed once chosen is final. chosen is nil if the connection has failed.
	decided chan struct{}
	chosen  *leg
	workers sync.WaitGroup
	// hasClientEnded is set once the client has closed or reset its connection.
	hasClientEnded atomic.Bool
	// accepted is the client's connection, which the races of the client's later connections inspect.
	// It is nil until the handshake is complete.
	accepted atomic.Pointer[hosttcp.Stream]
	// carrying is the leg that has been chosen, or that has been given more than a greeting. It is nil without one.
	carrying atomic.Pointer[leg]
	// holdsBytes is set while the race holds bytes that no leg has been given. A dialogue.GreetingHello does not count.
	holdsBytes atomic.Bool

	// The server's lock guards the fields below.
	path     path
	placedAt time.Duration
	// isTentative is set while the ledger is trying the direct path and the client has not yet logged in.
	isTentative bool
	upload      upload
}

// A path says whether a connection uses the tunnel or the direct path.
type path uint8

const (
	pathUndecided path = iota
	pathTunnel
	pathDirect
	pathEnded // The gateway has reset the connection.
)

func newConn(ctx context.Context, s *Server, client netip.AddrPort, now time.Duration) *conn {
	c := &conn{
		server:     s,
		client:     client,
		began:      now,
		events:     make(chan event),
		input:      make(chan event),
		admission:  make(chan error, 1),
		superseded: make(chan struct{}, 1),
		decided:    make(chan struct{}),
	}
	c.ctx, c.cancel = context.WithCancel(ctx)
	c.watcher = dialogue.NewWatcher(func(o ways.Outcome) { s.noteOutcome(c, o) })
	return c
}

// serve answers the client's SYN when the race says so, and relays the connection until it ends.
func (c *conn) serve(r hosttcp.Request) {
	defer c.cancel()
	defer c.watcher.ServerEnded()
	end := newServerEnd(c)
	c.workers.Go(func() {
		c.run()
		end.settle()
	})
	defer context.AfterFunc(c.ctx, end.abort)()
	if err := c.awaitAdmission(r); err != nil {
		// If the client has stopped waiting, the race is still running. Resetting end tells the race that the client
		// has gone.
		r.Refuse(err)
		end.Reset()
		end.Close()
		return
	}
	c.server.cfg.Stepper.OnAccept(c.client)
	host, err := hosttcp.Accept(r)
	if err != nil {
		end.Reset()
		end.Close()
		return
	}
	client := &clientEnd{Stream: c.watcher.Watch(host, dialogue.Wire), host: host, clock: c.server.now}
	defer context.AfterFunc(c.ctx, client.Reset)()
	c.accept(host)
	isInTime := c.post(c.events, func(now time.Duration) {
		c.race.client = clientOpen
		c.race.acceptedAt = now
		c.host = host
	})
	if !isInTime {
		// The race has ended before the handshake, so decide had no connection to attach to the chosen leg.
		c.attach(host)
	}
	c.server.cfg.Splicer.Splice(client, end)
}

// accept records the client's TCP connection.
func (c *conn) accept(host hosttcp.Stream) {
	_ = host.SetKeepAliveConfig(deviceKeepalive) // It fails only if the connection has ended.
	c.accepted.Store(&host)
}

// awaitAdmission returns nil once the client's SYN is to be accepted, and otherwise the reason to refuse it.
func (c *conn) awaitAdmission(r hosttcp.Request) error {
	wanted, cancel := r.WhileWanted(c.ctx)
	defer cancel()
	select {
	case err := <-c.admission:
		return err
	case <-wanted.Done():
		return netstack.ErrNoAnswer
	}
}

// post passes an event to the race, and reports false if the race has ended.
func (c *conn) post(queue chan<- event, e event) bool {
	select {
	case queue <- e:
		return true
	case <-c.decided:
		return false
	}
}

// attach passes the client's connection to the chosen leg's Attach method.
func (c *conn) attach(host hosttcp.Stream) {
	if c.chosen != nil && host != nil {
		c.chosen.stream.Attach(host)
	}
}

// run steps the race until it has ended.
func (c *conn) run() {
	timer := time.NewTimer(pollInterval)
	defer timer.Stop()
	for {
		// The race has no I/O, so each round begins by giving it the present facts.
		now, conditions := c.server.observe()
		c.screen(now, conditions)
		c.checkPresumption(now)
		c.race.hold = c.hold(conditions)
		isComputing := c.race.tunnel.isOpen() && c.tunnel.stream.IsComputing()
		if c.race.hold.has(holdDirect) || isComputing {
			// A wait for an earlier upload or for the site's CPU is not the tunnel's fault, and must not cause a
			// fallback.
			c.race.queuedAt = now
		}

		// A dial changes the race, which is therefore stepped again at once. Every action but a dial or a wait ends it.
		a, deadline := c.race.step(now, conditions)
		switch a {
		case dialTunnel:
			c.dialTunnel(now)
			continue
		case dialDirect:
			c.dialDirect(now)
			continue
		case wait:
		default:
			c.finish(now, a, conditions)
			return
		}

		// The race can go on only with the client's first bytes, so the SYN is answered as soon as either path is open.
		if c.race.tunnel.isOpen() || (c.race.direct.isOpen() && !c.race.isConfined) {
			c.admit(nil)
		}
		if !c.race.hold.has(holdTunnel) {
			c.feedTunnel(now)
		}
		if c.race.isMuteAndClosed() && c.race.direct.isOpen() {
			c.direct.write(c.take(now, c.direct))
		}
		// The client's later connections read this flag, so that they do not overtake the held bytes.
		c.holdsBytes.Store(len(c.held) > 0 && !c.race.tunnel.hasBytes && c.race.greeting != dialogue.GreetingHello)

		// The state of the tunnel and of earlier connections changes without an event, so the wait is bounded.
		timer.Reset(min(deadline-now, pollInterval))
		if !c.await(timer.C) {
			c.decide(nil, netstack.ErrNoAnswer)
			return
		}
	}
}

// await runs the next event, or waits for the timer. It reports false if the gateway has reset the connection.
func (c *conn) await(timer <-chan time.Time) bool {
	input := c.input
	if len(c.held) >= dialogue.MaxGreetingLength {
		input = nil
	}
	select {
	case e := <-c.events:
		e(c.server.now())
	case e := <-input:
		e(c.server.now())
	case <-c.superseded:
		c.race.isSuperseded = c.race.client == clientClosed
	case <-timer:
	case <-c.ctx.Done():
	}
	return c.ctx.Err() == nil
}

// admit answers the client's SYN, unless that has been done.
func (c *conn) admit(err error) {
	if !c.isAdmitted {
		c.isAdmitted = true
		c.admission <- err
	}
}

func (c *conn) dialTunnel(now time.Duration) {
	// A login that waits in a stalled hub could later displace the session on the direct path. Only a hello is
	// therefore sent before the hub has confirmed the connection, and only on the first attempt.
	isOptimistic := c.race.tunnel.state == attemptUnused && !c.race.prefersDirect && c.server.expectsHello()
	c.dropTunnel()
	c.race.beginTunnel(now)
	c.tunnel = c.dial(&c.race.tunnel, &c.tunnelErr, func(ctx context.Context) (Leg, error) {
		return c.server.cfg.Tunnel.Dial(ctx, c.client, c.server.cfg.Address, isOptimistic)
	})
}

// dialDirect starts the direct leg, or confines a connection that may not have one.
func (c *conn) dialDirect(now time.Duration) {
	access := c.server.cfg.Gate.Access(c.client)
	if c.server.isBarred(access, c.kind()) {
		c.confine(now)
		return
	}

	c.needsTLS = access == AccessTLS
	c.race.direct = attempt{state: attemptDialling, began: now}
	c.direct = c.dial(&c.race.direct, &c.directErr, func(ctx context.Context) (Leg, error) {
		return c.server.dialDirect(ctx, c.client)
	})
}

// dial starts a leg. It records the leg's progress in the parameter a, and its error in failure.
func (c *conn) dial(a *attempt, failure *error, open func(context.Context) (Leg, error)) *leg {
	ctx, cancel := context.WithCancel(c.ctx)
	l := &leg{cancel: cancel, replied: make(chan struct{})}
	fail := func(err error) event {
		return func(now time.Duration) {
			a.state = attemptFailed
			a.ended = now
			*failure = err
			if errors.Is(err, netstack.ErrNoAnswer) {
				a.state = attemptInterrupted
			}
			switch causeOf(err) {
			case CauseRefused, CauseUnreachable: // The bytes have not left the hub.
				a.hasBytes = false
			case CauseClosed:
				a.isClosed = true
			}
		}
	}
	c.workers.Go(func() {
		defer cancel()
		stream, err := open(ctx)
		if err != nil {
			c.post(c.events, fail(err))
			return
		}
		stream.ShowContent(c.watcher)
		isInTime := c.post(c.events, func(now time.Duration) {
			a.state = attemptConnected
			a.ended = now
			l.stream = stream
			l.askedAt = now
		})
		if !isInTime {
			stream.Reset()
			stream.Close()
			return
		}
		l.readReply(stream, c.server.now)
		if l.err != nil {
			c.post(c.events, fail(l.err))
			return
		}
		c.post(c.events, func(time.Duration) { a.state = attemptAnswered })
	})
	return l
}

// feedTunnel passes the client's new bytes to an open tunnel leg. The write can block, so it has its own goroutine.
func (c *conn) feedTunnel(now time.Duration) {
	l := c.tunnel
	if !c.race.tunnel.isOpen() || l.isWriting() {
		return
	}
	b, eof := c.take(now, l)
	if len(b) == 0 && !eof {
		return
	}
	c.race.tunnel.hasBytes = l.given > 0
	c.race.tunnel.hasFIN = l.isClosed
	if !c.race.greeting.IsRepeatable() {
		c.carrying.Store(l)
	}
	written := make(chan struct{})
	l.written = written
	c.workers.Go(func() {
		l.write(b, eof)
		close(written)
		c.post(c.events, func(time.Duration) {})
	})
}

// take returns the bytes and the FIN that a leg has not been given yet. The bytes are
// borrowed from held, which only grows.
func (c *conn) take(now time.Duration, l *leg) (b []byte, eof bool) {
	b = c.held[l.given:]
	eof = c.race.client == clientClosed && !l.isClosed
	if l.given == 0 && len(b) > 0 {
		l.askedAt = now
	}
	l.given = len(c.held)
	l.isClosed = l.isClosed || eof
	return b, eof
}

// dropTunnel discards the tunnel leg, if there is one.
func (c *conn) dropTunnel() {
	l := c.tunnel
	if c.race.greeting != dialogue.GreetingHello && c.race.tunnel.isOpen() { // A late hello does no harm.
		c.resetTunnelLeg(l)
	}
	c.tunnel = nil
	c.carrying.Store(nil)
	l.discard()
}
