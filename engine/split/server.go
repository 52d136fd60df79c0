package split

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

// This file opens connections at the server's end.

// dialTimeout is how long a server may take to answer. It allows for five repeated SYNs.
const dialTimeout = 35 * time.Second

// portsPoll is the polling interval of the rare wait for ports that an earlier connection still uses.
// gVisor does not signal their release.
const portsPoll = 10 * time.Millisecond

// accept connects a stream that the peer has opened to its server, in a goroutine of its own. The
// caller holds mu.
func (p *Peer) accept(now time.Duration, s *stream.Stream) {
	if p.isRestarting { // A client that has not waited for the outcome would take a refusal for a reset.
		p.link.Parked = append(p.link.Parked, s)
		return
	}

	x := p.proxy
	key := s.Key()
	c := p.newConn(s, keepalive.Broker)
	client := p.remoteOf(key)
	c.slot = x.dials.join(key.Local, p)
	c.takesQuestions = true
	if p.portQueues == nil {
		p.portQueues = make(map[stream.Key][]*conn)
	}
	p.portQueues[key] = append(p.portQueues[key], c)
	if p.isDraining() || !x.hosts.Go(func() { x.serveStream(c, client, key.Local) }) {
		s.Refuse(now, stream.TimedOut) // The client repeats its SYN, and may then reach a running gateway.
		c.close(now)
	}
}

// serveStream relays a stream that the peer has opened, or fails it.
func (x *Proxy) serveStream(c *conn, client, server netip.AddrPort) {
	if netstack.HasStack && x.isIntercepted(client, server) {
		x.intercept(&Request{conn: c, client: client, server: server})
		return
	}
	c.endQuestions()
	x.connect(c, client, server)
}

// connectHost connects a stream from its client's address, or else from the host's own.
func (x *Proxy) connectHost(c *conn, client, server netip.AddrPort) {
	// Servers have seen the address of a slim gateway that has a redirect port, and may have no route to the clients.
	keepsOwnAddress := !x.hosts.HasStack() && x.hosts.HasRedirectPort() && x.mayDialFromHost(server)
	if keepsOwnAddress || !x.hosts.TakesPackets() {
		x.connectSocket(c, client, server)
	} else {
		x.connectServer(c, client, server)
	}
}

func (x *Proxy) connectServer(c *conn, client, server netip.AddrPort) {
	var host hosttcp.Stream
	err := c.dialInSlot(func(ctx context.Context) (err error) {
		host, err = x.dial(ctx, c, client, server)
		return err
	})
	if err != nil {
		x.cfg.Log.Debug("split connection failed", "peer", c.peer.cfg.Name, "from", client, "to", server, "err", err)
		c.fail(err)
		return
	}
	c.connected()
	c.peer.lost.resetPredecessors(client.Addr(), server)
	x.relay(c, host)
}

// dial connects to the server from the client's address.
func (x *Proxy) dial(ctx context.Context, c *conn, client, server netip.AddrPort) (hosttcp.Stream, error) {
	release, err := x.awaitPorts(ctx, c, client, server)
	if err != nil {
		return nil, err
	}
	defer release()
	return x.hosts.Dial(ctx, client, server)
}

// awaitPorts waits until c may dial from the client's address and port. Until release is called, Opener finds c by
// these addresses.
func (x *Proxy) awaitPorts(ctx context.Context, c *conn, client, server netip.AddrPort) (release func(), _ error) {
	key := stream.Key{Local: server, Remote: client}
	displace := sync.OnceFunc(c.displacePredecessors)
	for !c.isNextForPorts() || !x.claimPorts(key, c) {
		displace()
		select {
		case <-time.After(portsPoll):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return func() { x.dialling.Delete(key) }, nil
}

// isNextForPorts reports whether all earlier streams between c's ports have dialled.
// If c dialled first, it would take the ports that a predecessor needs, while its own bytes wait for that predecessor.
func (c *conn) isNextForPorts() bool {
	c.peer.mu.Lock()
	defer c.peer.mu.Unlock()
	return slices.Index(c.peer.portQueues[c.stream.Key()], c) <= 0
}

// leavePortQueue lets the next stream between c's ports dial. The caller holds the peer's lock.
func (c *conn) leavePortQueue() {
	queues := c.peer.portQueues
	key := c.stream.Key()
	rest := slices.DeleteFunc(queues[key], func(other *conn) bool { return other == c })
	if len(rest) == 0 {
		delete(queues, key)
	} else {
		queues[key] = rest
	}
}

// displacePredecessors marks the earlier connections that still use c's ports.
// Such a connection is reset if its host stops taking bytes, so that c can dial.
func (c *conn) displacePredecessors() {
	c.lock()
	defer c.unlock()
	for s, old := range c.peer.conns {
		if s.Key() == c.stream.Key() && s.Detached() && old != c {
			old.core.Displace()
			old.wake()
		}
	}
}

// claimPorts records that c is dialling. It fails while the previous connection between
// these ports is closing or dialling.
func (x *Proxy) claimPorts(key stream.Key, c *conn) bool {
	if x.hosts.HasConnection(key.Remote, key.Local) {
		return false
	}
	_, taken := x.dialling.LoadOrStore(key, c)
	return !taken
}

// dialInSlot waits for the connection's slot and calls dial, whose context also ends if c is aborted.
func (c *conn) dialInSlot(dial func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(c.peer.proxy.hosts.Context(), dialTimeout)
	defer cancel()
	c.cancelOnAbort(cancel)
	c.peer.mu.Lock()
	slot := c.slot
	c.peer.mu.Unlock()
	if err := slot.wait(ctx); err != nil {
		return err
	}
	c.lock()
	c.recordAttempt(observe.Pending)
	c.unlock()
	return dial(ctx)
}

// cancelOnAbort calls cancel if c is aborted before its server has accepted.
func (c *conn) cancelOnAbort(cancel func()) {
	c.lock()
	defer c.unlock()
	c.cancelDial = cancel
	if c.core.IsAborted() {
		cancel()
	}
}

// releaseSlot lets the next connection dial, because the server has answered this one or it has ended.
func (c *conn) releaseSlot() {
	if c.slot != nil {
		c.slot.end()
		c.slot = nil
	}
}

// connected reports to the peer that the server has accepted.
func (c *conn) connected() {
	now := c.lock()
	defer c.unlock()
	c.cancelDial = nil
	c.slot.connected()
	c.leavePortQueue()
	c.recordAttempt(observe.Connected)
	c.stream.Connect(now, c.peer.proxy.policy().Prompt())
}

// fail ends a connection whose server could not be reached, and reports the cause to the peer.
func (c *conn) fail(cause error) {
	now := c.lock()
	defer c.unlock()
	if c.core.IsAborted() {
		c.recordAttempt(observe.Unknown)
	} else {
		c.recordAttempt(resultOf(outcomeOf(cause)))
		if errors.Is(cause, netstack.ErrFull) {
			c.peer.countOverflows(1)
		} else {
			c.peer.counts.Failed++
		}
		c.stream.Refuse(now, outcomeOf(cause))
	}
	c.close(now)
}

func outcomeOf(cause error) stream.Outcome {
	switch {
	case errors.Is(cause, netstack.ErrFull):
		return stream.NoRoom
	case errors.Is(cause, context.DeadlineExceeded), errors.Is(cause, system.ETIMEDOUT):
		return stream.TimedOut
	case errors.Is(cause, system.EHOSTUNREACH), errors.Is(cause, system.ENETUNREACH):
		return stream.Unreachable
	}
	return stream.Refused
}
