package split

import (
	"context"
	"net/netip"
	"time"

	"sheaf/engine/observe"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

const (
	// trustTime is how long the link counts as working after the peer was last heard. It covers the
	// default heartbeat.
	trustTime = 90 * time.Second
	// askTimeout is how long a stream waits for its outcome. Linux gives up a SYN after about as long.
	askTimeout = 2 * time.Minute
	// queueTimeout is how long a SYN waits for a stream. It is then dropped, and the client may repeat it.
	queueTimeout = 10 * time.Second
)

// An admission decides on the SYNs of the clients whose servers are behind one peer, and opens their streams.
// The peer's lock guards its fields.
//
// A client must see a refusal or a timeout where it would without the gateways, or it never tries its
// next address. Its SYN therefore waits until the peer has connected to the server. That costs a round
// trip and two datagrams, so the SYN is answered at once while the server is trusted to accept.
type admission struct {
	peer      *Peer
	unblocked broadcast // unblocked fires when a waiting client may be able to continue.
	// awaitingPorts counts the clients that wait for the end of an earlier stream between their ports.
	awaitingPorts int
}

// admit decides on the SYN of a client whose server is covered by split mode. The client must wait until the peer has
// answered the offer, because its connection would otherwise stay in packet mode for its whole life.
func (a *admission) admit(now time.Duration, client, server netip.AddrPort) Verdict {
	p := a.peer
	mayRefuse := p.mayRefuse(server)
	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.update(now)
	if p.declined != "" {
		return Pass
	}
	switch err := p.link.Session.CanOpen(now, p.keyOf(client, server)); {
	case !p.link.Agreed, p.isDraining():
		return Wait
	case mayRefuse, client.Port() == 0: // The peer refuses a stream from port 0.
		return Pass
	case err == stream.ErrFull:
		p.countOverflows(1)
		return Pass
	}
	return Open
}

// A request is a client's attempt to connect to a server behind the peer.
type request struct {
	client, server netip.AddrPort
	terminatesTLS  bool
	// mustAsk makes the client wait even for a server that is trusted to accept.
	mustAsk bool
}

// consult waits until it is known how to answer a client's SYN. An error is the reason to refuse the SYN.
// If the peer had to connect to the server first, consult returns that connection. Otherwise it returns nil.
func (a *admission) consult(ctx context.Context, r request) (*conn, error) {
	p := a.peer
	queueing, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	key := p.keyOf(r.client, r.server)
	p.mu.Lock()
	defer p.mu.Unlock()
	for queueing.Err() == nil {
		now := p.now()
		err := p.link.Session.CanOpen(now, key)
		p.update(now)
		switch {
		case !p.link.Agreed, p.isDraining(), err == stream.ErrFull:
			return nil, netstack.ErrNoAnswer // admit decides on the next SYN.
		case err == stream.ErrInUse:
			a.awaitingPorts++
			p.await(queueing, a.unblocked.next())
			a.awaitingPorts--
		case !r.mustAsk && a.trusts(now, key.Remote):
			return nil, nil
		case p.link.Servers.MayAsk(key.Remote):
			return a.ask(ctx, key, r.terminatesTLS)
		default:
			p.await(queueing, a.unblocked.next())
		}
	}
	return nil, netstack.ErrNoAnswer
}

// trusts reports whether the link works and the server can be expected to accept. The caller holds the peer's lock.
func (a *admission) trusts(now time.Duration, server netip.AddrPort) bool {
	p := a.peer
	linkWorks := p.endEpoch != nil && now < p.link.Session.LastHeard()+trustTime && !p.cfg.IsDown()
	return linkWorks && p.link.Servers.Trusts(now, server, p.link.ReplyTime())
}

// ask opens a stream and waits for its outcome. The caller holds the peer's lock, which is released meanwhile.
func (a *admission) ask(ctx context.Context, key stream.Key, terminatesTLS bool) (*conn, error) {
	p := a.peer
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s, err := p.link.Session.Ask(p.now(), key)
	if err != nil {
		return nil, netstack.ErrNoAnswer
	}
	if terminatesTLS {
		s.AnnounceTLS()
	}
	c := p.newConn(s, keepalive.Client)
	c.recordAttempt(observe.Pending)
	p.link.Servers.BeginAsking(key.Remote)
	defer p.link.Servers.EndAsking(key.Remote)
	defer a.unblocked.send()
	p.update(p.now())
	for s.Outcome() == stream.Pending && c.core.IsRelaying() && ctx.Err() == nil {
		p.await(ctx, c.readable)
	}
	if s.Outcome() == stream.Connected {
		return c, nil
	}
	c.close(p.now())
	p.update(p.now())
	return nil, errorOf(s.Outcome())
}

// errorOf returns the reason with which a SYN is refused after a failure.
func errorOf(o stream.Outcome) error {
	switch o {
	case stream.Refused:
		return system.ECONNREFUSED
	case stream.Unreachable:
		return system.EHOSTUNREACH
	}
	return netstack.ErrNoAnswer
}

// open returns a new connection to a server behind the peer, or nil. It does not wait for the outcome.
func (a *admission) open(client, server netip.AddrPort, terminatesTLS bool) *conn {
	p := a.peer
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.link.Agreed {
		return nil
	}
	now := p.now()
	key := p.keyOf(client, server)
	defer p.update(now)
	s, err := p.link.Session.Open(now, key, p.proxy.policy().Open())
	if err != nil {
		return nil
	}
	if terminatesTLS {
		s.AnnounceTLS()
	}
	p.link.Servers.Expect(now, key.Remote)
	c := p.newConn(s, keepalive.Client)
	c.recordAttempt(observe.Unknown) // A success may wait for the next frame.
	return c
}

// canOpenNow reports whether an epoch is running and the session can open a stream between these ports.
func (a *admission) canOpenNow(client, server netip.AddrPort) bool {
	p := a.peer
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.endEpoch != nil && p.link.Session.CanOpen(p.now(), p.keyOf(client, server)) == nil
}

// peerHeard wakes the clients that wait for ports, because the peer may have acknowledged the end of a stream.
// The caller holds the peer's lock.
func (a *admission) peerHeard() {
	if a.awaitingPorts > 0 {
		a.unblocked.send()
	}
}
