package split

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"sheaf/engine/internal/monitor"
	"sheaf/internal/base/system"
	"sheaf/internal/core/split/keepalive"
	"sheaf/internal/core/split/stream"
	"sheaf/netstack"
)

// This file opens connections at the client's end.
//
// A client must see a refusal or a timeout where it would without the gateways, or it never tries its
// next address. Its SYN therefore waits until the peer has connected to the server. That costs a round
// trip and two datagrams, so the SYN is answered at once while the server is trusted to accept.

const (
	// trustTime is how long the link counts as working after the peer was last heard. It covers the
	// default heartbeat.
	trustTime = 90 * time.Second
	// askTimeout is how long a stream waits for its outcome. Linux gives up a SYN after about as long.
	askTimeout = 2 * time.Minute
	// queueTimeout is how long a SYN waits for a stream. It is then dropped, and the client may repeat it.
	queueTimeout = 10 * time.Second
)

var errNoStream = errors.New("split mode cannot carry another connection")

// admit decides on the SYN of a client whose server is covered by split mode. The client must wait until the peer has
// answered the offer, because its connection would otherwise stay in packet mode for its whole life.
func (p *Peer) admit(now time.Duration, client, server netip.AddrPort) Verdict {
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

// serveClient answers a client's SYN as its server would, and relays the connection.
func (x *Proxy) serveClient(r netstack.Request) {
	client, server := r.Addrs()
	syn := stream.Key{Local: client, Remote: server}
	termination, terminates := x.cfg.TLS[server]
	if terminates {
		server = termination.To
	}
	p := x.peerOf(server)
	if p == nil {
		r.Refuse(system.EHOSTUNREACH)
		return
	}
	if termination.Passthrough { // The server cannot be asked yet, because the ClientHello decides which stream to open.
		x.terminateClient(r, termination, func() *conn { return p.open(client, server, true) })
		return
	}
	ctx, cancel := whileWanted(x.ctx, r)
	x.consulting.Store(syn, nil)
	asked, err := p.consult(ctx, client, server, terminates)
	x.consulting.Delete(syn)
	cancel()
	if err != nil {
		r.Refuse(err)
		return
	}
	// The stream of a trusted server is opened only after the client's handshake.
	open := func() (c *conn) {
		c, asked = asked, nil
		if c == nil {
			c = p.open(client, server, terminates)
		}
		return c
	}
	if terminates {
		x.terminateClient(r, termination, open)
	} else {
		x.relayClient(r, open)
	}
	if asked != nil { // The client has given up, or has failed its TLS handshake.
		asked.Close()
	}
}

// whileWanted returns a context that also ends when the client replaces its attempt by one from the same port.
func whileWanted(ctx context.Context, r netstack.Request) (context.Context, context.CancelFunc) {
	type abandonable interface {
		WhileWanted(context.Context) (context.Context, context.CancelFunc)
	}
	if r, ok := r.(abandonable); ok {
		return r.WhileWanted(ctx)
	}
	return context.WithCancel(ctx)
}

func (x *Proxy) relayClient(r netstack.Request, open func() *conn) {
	host, err := r.Accept()
	if err != nil {
		return
	}
	c := open()
	if c == nil {
		host.Reset()
		host.Close()
		return
	}
	x.relay(c, host)
}

func (x *Proxy) terminateClient(r netstack.Request, t Termination, open func() *conn) {
	client, server := r.Addrs()
	var c *conn
	decrypted := func(host netstack.Stream) (netstack.Stream, error) {
		c = open()
		return attached(c, host)
	}
	var encrypted func(netstack.Stream) (netstack.Stream, error)
	if p := x.peerOf(server); t.Passthrough && p != nil {
		encrypted = func(host netstack.Stream) (netstack.Stream, error) {
			return attached(p.open(client, server, false), host)
		}
	}
	x.ServeOrPassTLS(x.ctx, r, t.Front, decrypted, encrypted)
	if c != nil && c.wasRejected() {
		t.Rejected(client)
	}
}

// attached returns a new connection with its host, or an error if it is nil.
func attached(c *conn, host netstack.Stream) (netstack.Stream, error) {
	if c == nil {
		return nil, errNoStream
	}
	c.attach(host.(hostConn))
	return c, nil
}

// consult waits until it is known how to answer a client's SYN. An error is the reason to refuse the SYN.
// If the peer had to connect to the server first, consult returns that connection. Otherwise it returns nil.
func (p *Peer) consult(ctx context.Context, client, server netip.AddrPort, terminatesTLS bool) (*conn, error) {
	queueing, cancel := context.WithTimeout(ctx, queueTimeout)
	defer cancel()
	key := p.keyOf(client, server)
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
			p.awaitingPorts++
			p.await(queueing, p.unblocked.next())
			p.awaitingPorts--
		case !p.link.Session.Extended(), p.trusts(now, key.Remote):
			return nil, nil
		case p.link.Servers.MayAsk(key.Remote):
			return p.ask(ctx, key, terminatesTLS)
		default:
			p.await(queueing, p.unblocked.next())
		}
	}
	return nil, netstack.ErrNoAnswer
}

// trusts reports whether the link works and the server can be expected to accept. The caller holds mu.
func (p *Peer) trusts(now time.Duration, server netip.AddrPort) bool {
	linkWorks := p.endEpoch != nil && now < p.link.Session.LastHeard()+trustTime && !p.cfg.IsDown()
	return linkWorks && p.link.Servers.Trusts(now, server, p.link.ReplyTime())
}

// ask opens a stream and waits for its outcome. The caller holds mu, which is released meanwhile.
func (p *Peer) ask(ctx context.Context, key stream.Key, terminatesTLS bool) (*conn, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	s, err := p.link.Session.Ask(p.now(), key)
	if err != nil {
		return nil, netstack.ErrNoAnswer
	}
	if terminatesTLS {
		p.announceTLS(s)
	}
	c := p.newConn(s, keepalive.Client)
	c.recordAttempt(monitor.Pending)
	p.link.Servers.BeginAsking(key.Remote)
	defer p.link.Servers.EndAsking(key.Remote)
	defer p.unblocked.send()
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
func (p *Peer) open(client, server netip.AddrPort, terminatesTLS bool) *conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.link.Agreed {
		return nil
	}
	now, key := p.now(), p.keyOf(client, server)
	defer p.update(now)
	s, err := p.link.Session.Open(now, key, p.proxy.policy().Open())
	if err != nil {
		return nil
	}
	if terminatesTLS {
		p.announceTLS(s)
	}
	p.link.Servers.Expect(now, key.Remote)
	c := p.newConn(s, keepalive.Client)
	c.recordAttempt(monitor.Unknown) // A success may wait for the next frame.
	return c
}
