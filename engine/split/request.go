package split

import (
	"context"
	"net"
	"net/netip"

	"sheaf/engine/split/hosttcp"
	"sheaf/netstack"
)

// A Request is a peer's stream that the gateway connects to its server through a connection of its own. It is a
// [netstack.Request], so no TCP/IP stack lies between the stream and that connection.
type Request struct {
	conn           *conn
	client, server netip.AddrPort
	// host is the latest socket to the server, or nil. The peer's lock guards it.
	host hosttcp.Conn
}

// An Interceptor connects some of the peers' streams to their servers, in place of the proxy. Only Relay may
// block, because the other methods are also called with a peer's lock.
type Interceptor interface {
	// TakesStream reports whether the stream between a client and a server is one of them.
	TakesStream(client, server netip.AddrPort) bool
	// DialsAsClient returns the address for which such a stream calls [Request.DialAsClient]. It reports false if the
	// stream gets a socket of the host instead.
	DialsAsClient(client, server netip.AddrPort) (backend netip.AddrPort, ok bool)
	// Relay connects such a stream, and relays it until it ends.
	Relay(*Request)
}

func (x *Proxy) isIntercepted(client, server netip.AddrPort) bool {
	return x.cfg.Interceptor != nil && x.cfg.Interceptor.TakesStream(client, server)
}

// intercept passes a request to the interceptor once it has a dial slot.
func (x *Proxy) intercept(r *Request) {
	if err := r.conn.dialInSlot(func(context.Context) error { return nil }); err != nil {
		r.Refuse(err)
		return
	}
	defer context.AfterFunc(x.hosts.Context(), r.reset)()
	x.cfg.Interceptor.Relay(r)
}

func (r *Request) reset() {
	r.conn.Reset()
	r.conn.peer.mu.Lock()
	host := r.host
	r.conn.peer.mu.Unlock()
	if host != nil {
		host.Reset()
	}
}

// Context returns a context that ends when the gateway closes its split connections.
func (r *Request) Context() context.Context { return r.conn.peer.proxy.hosts.Context() }

// Addrs implements [netstack.Request].
func (r *Request) Addrs() (client, server netip.AddrPort) { return r.client, r.server }

// Accept implements [netstack.Request].
func (r *Request) Accept() (netstack.Stream, error) {
	r.conn.connected()
	return r.conn, nil
}

// Refuse implements [netstack.Request].
func (r *Request) Refuse(reason error) { r.conn.fail(reason) }

// WhileWanted returns a context that also ends if the stream is aborted before it has been accepted.
func (r *Request) WhileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	r.conn.cancelOnAbort(cancel)
	return ctx, cancel
}

// DialAsClient connects to a server at this end from the client's own address and port.
func (r *Request) DialAsClient(ctx context.Context, server netip.AddrPort) (net.Conn, error) {
	p := r.conn.peer
	p.mu.Lock()
	r.conn.mayRedial = true
	p.mu.Unlock()
	release, err := p.proxy.awaitPorts(ctx, r.conn, r.client, server)
	if err != nil {
		return nil, err
	}
	defer release()
	host, err := p.proxy.hosts.Stack().DialConn(ctx, r.client, server)
	if err != nil {
		return nil, err
	}
	p.lost.resetPredecessors(r.client.Addr(), server)
	return host, nil
}

// Watch makes a new socket the stream's host, and returns the connection to use in its place.
func (r *Request) Watch(c net.Conn) net.Conn {
	host, c := hosttcp.Follow(c)
	r.conn.peer.mu.Lock()
	defer r.conn.peer.mu.Unlock()
	r.host = host
	return c
}

// Reserve reserves nothing, because the stream has its memory. The caller must call ready after any handshakes, and
// before it relays. Only then does the stream follow its host, because a handshake may replace the socket.
func (r *Request) Reserve() (ready func(), ok bool) {
	return func() {
		c := r.conn
		c.endQuestions()
		c.peer.mu.Lock()
		host := r.host
		c.mayRedial = false
		c.peer.mu.Unlock()
		c.attach(host)
	}, true
}

// IsAbandoned reports whether the peer has reset the stream without a byte, although it had the last answer.
func (r *Request) IsAbandoned() bool {
	r.conn.peer.mu.Lock()
	defer r.conn.peer.mu.Unlock()
	return r.conn.stream.WasAbandoned()
}

// HasDelivered reports whether any of the server's bytes have reached the peer.
func (r *Request) HasDelivered() bool {
	r.conn.peer.mu.Lock()
	defer r.conn.peer.mu.Unlock()
	return r.conn.stream.HasDelivered()
}
