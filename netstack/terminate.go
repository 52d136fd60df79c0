//go:build !slim

package netstack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"

	"sheaf/internal/base/carryover"
	hostdial "sheaf/internal/base/dial"
	"sheaf/internal/base/system"
	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/internal/stack"
	"sheaf/netstack/internal/udprelay"
	"sheaf/netstack/tlsproxy"
)

// A Terminator relays the connections that come out of the tunnel for its prefixes to their servers.
type Terminator struct {
	cfg      TerminateConfig
	owner    carryover.Owner
	stack    *Stack
	listener *stack.Listener
	ctx      context.Context
	cancel   context.CancelFunc
	group    relay.Group
	sessions *udprelay.Table

	connectionShares budget.Shares
}

// Terminate makes the stack answer for addresses that it does not own, and relay their connections
// over sockets of the host. Half-close, reset and backpressure pass in both directions.
//
// The server is dialled before the client's SYN is answered. The client therefore gets a reset if
// the server refuses, and an ICMP error if it does not answer.
//
// UDP is relayed too. Each pair of client and server gets a socket until it is idle or evicted.
func (s *Stack) Terminate(cfg TerminateConfig) (*Terminator, error) {
	return s.startTerminator(carryover.Terminator, cfg, func(t *Terminator) stack.ListenConfig {
		return stack.ListenConfig{Serve: t.dispatch, ServeUDP: t.serveUDP}
	})
}

// startTerminator starts a Terminator whose listener has the handlers that the function returns.
func (s *Stack) startTerminator(
	owner carryover.Owner, cfg TerminateConfig, handlers func(*Terminator) stack.ListenConfig,
) (*Terminator, error) {
	if err := cfg.complete(); err != nil {
		return nil, err
	}

	t := &Terminator{cfg: cfg, owner: owner, stack: s, group: relay.Group{Counters: &s.terminals, Memory: s.memory}}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	t.sessions = t.newSessionTable()

	listener := handlers(t)
	listener.Prefixes = cfg.Prefixes
	listener.Owner = cfg.Owner
	var err error
	t.listener, err = s.listen(listener, cfg.Limits)
	if err != nil {
		t.cancel()
		return nil, err
	}

	if err := s.register(t); err != nil {
		t.Close()
		return nil, fmt.Errorf("terminate: %w", err)
	}
	return t, nil
}

// complete checks the configuration and fills in its defaults.
func (cfg *TerminateConfig) complete() error {
	if err := checkPrefixes(cfg.Prefixes); err != nil {
		return err
	}
	cfg.Prefixes = slices.Clone(cfg.Prefixes)
	for _, server := range slices.AppendSeq(slices.Collect(maps.Keys(cfg.TLS)), maps.Keys(cfg.Upstreams)) {
		if !cfg.covers(server.Addr()) {
			return fmt.Errorf("terminate: TLS for %s: %w: it is in none of the prefixes", server, ErrAddress)
		}
	}

	if cfg.Dial == nil {
		dialer := net.Dialer{Control: hostdial.SpareDescriptors}
		cfg.Dial = func(ctx context.Context, network string, server netip.AddrPort) (net.Conn, error) {
			return dialer.DialContext(ctx, network, server.String())
		}
	}
	if cfg.Map == nil {
		cfg.Map = func(a netip.AddrPort) netip.AddrPort { return a }
	}
	if cfg.Owner == nil {
		cfg.Owner = noOwner
	}
	cfg.Limits = cfg.Limits.withDefaults()
	return nil
}

func (cfg *TerminateConfig) covers(a netip.Addr) bool {
	return slices.ContainsFunc(cfg.Prefixes, func(p netip.Prefix) bool { return p.Contains(a) })
}

// reserve holds the memory and the backlog slot of a request that has any, until ready is called.
func reserve(r Request) (ready func(), ok bool) {
	type reserver interface {
		Reserve() (ready func(), ok bool)
	}
	if r, ok := r.(reserver); ok {
		return r.Reserve()
	}
	return func() {}, true
}

// whileWanted returns a context that also ends when the client gives its attempt up, if the request notices that.
func whileWanted(ctx context.Context, r Request) (context.Context, context.CancelFunc) {
	type abandonable interface {
		WhileWanted(context.Context) (context.Context, context.CancelFunc)
	}
	if r, ok := r.(abandonable); ok {
		return r.WhileWanted(ctx)
	}
	return context.WithCancel(ctx)
}

// dispatch serves a request, unless its upstream intercepts it.
func (t *Terminator) dispatch(r *stack.Request) {
	client, server := r.Addrs()
	if u := t.cfg.Upstreams[server]; u != nil && u.Intercept != nil {
		if i := u.Intercept(client, server); i != nil {
			t.intercept(r, i)
			return
		}
	}
	t.serve(r)
}

// serve relays one connection until it ends.
func (t *Terminator) serve(r Request) {
	ready, share, ok := t.admit(r, t.tlsCost(r))
	if !ok {
		t.stack.terminals.Refused.Add(1)
		t.reportLimit(r)
		r.Refuse(system.ECONNREFUSED)
		return
	}
	defer share.release()

	client, server, err := t.setUp(r)
	ready()
	if err == nil {
		t.splice(r, client, server)
	}
}

// splice relays the two ends of an accepted request.
func (t *Terminator) splice(r Request, client, server relay.End) {
	label := t.label(r.Addrs())
	label.Origin, _ = r.(relay.Origin) // Only the stack's own requests have one.
	t.group.Splice(client, server, label)
}

// label returns that of a client's relay, without its origin.
func (t *Terminator) label(client, server netip.AddrPort) relay.Label {
	label := relay.Label{Owner: t.owner, From: client, To: server}
	if t.owner == carryover.Terminator && t.cfg.Upstreams[server] == nil && t.cfg.TLS[server] == nil {
		label.Backend = t.cfg.Map(server).String()
	}
	return label
}

// reportLimit reports a request that was not admitted to its upstream, if it has one. To the client,
// the refusal looks like one from the server.
func (t *Terminator) reportLimit(r Request) {
	_, server := r.Addrs()
	u := t.cfg.Upstreams[server]
	if u == nil || u.Report == nil {
		return
	}
	u.Report(t.limitError())
}

// limitError names the limit that leaves less room for a connection.
func (t *Terminator) limitError() error {
	stats := t.stack.Stats()
	free := int64(t.cfg.Limits.Connections) - stats.Terminal.Active
	if free < t.stack.memory.Room(budget.ConnectionCost) {
		return fmt.Errorf("%w: %d of %d connections are in use",
			ErrUpstreamLimit, stats.Terminal.Active, t.cfg.Limits.Connections)
	}
	return fmt.Errorf("%w: %d connections have reserved %d of %d MiB",
		ErrUpstreamLimit, stats.Terminal.Active, stats.Memory.Held>>20, stats.Memory.Limit>>20)
}

// tlsCost returns the memory that the TLS sessions of a connection take.
func (t *Terminator) tlsCost(r Request) (cost int64) {
	_, server := r.Addrs()
	if t.cfg.TLS[server] != nil {
		cost += budget.TLSCost
	}
	if u := t.cfg.Upstreams[server]; u != nil && u.TLS != nil {
		cost += budget.TLSCost
	}
	return cost
}

// A reservation is the memory and the owner's slot of one connection.
type reservation struct {
	terminator *Terminator
	owner      string
	bytes      int64
}

// shrink returns some of the memory.
func (r *reservation) shrink(bytes int64) {
	r.bytes -= bytes
	r.terminator.stack.memory.Release(bytes)
}

func (r *reservation) release() {
	r.shrink(r.bytes)
	r.terminator.connectionShares.Release(r.owner)
}

// admit reserves memory and one of the owner's slots for a connection. The caller must call ready
// after the set-up, and release the reservation when the connection has ended.
func (t *Terminator) admit(r Request, tlsCost int64) (ready func(), share *reservation, ok bool) {
	client, _ := r.Addrs()
	_, isInStack := r.(*stack.Request)
	if share, ok = t.reserveShare(client.Addr(), isInStack, tlsCost); !ok {
		return nil, nil, false
	}

	if ready, ok = reserve(r); !ok {
		share.release()
	}
	return ready, share, ok
}

// reserveShare is the part of admit that does not depend on the request.
func (t *Terminator) reserveShare(client netip.Addr, isInStack bool, tlsCost int64) (_ *reservation, ok bool) {
	memory := t.stack.memory
	share := &reservation{terminator: t, owner: t.cfg.Owner(client), bytes: tlsCost}
	total := budget.ConnectionCost + tlsCost // The stack's own connections reserve the first part themselves.
	if !isInStack {                          // Any other stream has reserved its own buffers.
		share.bytes += budget.RelayCost
		total = share.bytes
	}

	t.stack.makeRoom(total)
	free := min(int64(t.cfg.Limits.Connections)-t.stack.terminals.Active.Load(), memory.Room(total))
	if !t.connectionShares.Take(share.owner, free) {
		return nil, false
	}
	if !memory.Admit(share.bytes) {
		t.connectionShares.Release(share.owner)
		return nil, false
	}
	return share, true
}

// setUp dials the server, answers the request and completes any TLS handshakes. It counts failures.
func (t *Terminator) setUp(r Request) (client, server relay.End, err error) {
	counters := &t.stack.terminals
	backend, err := t.dialBackend(r)
	if err != nil {
		if errors.Is(err, system.ECONNREFUSED) {
			counters.Refused.Add(1)
		} else {
			counters.Failed.Add(1)
		}
		r.Refuse(err)
		return nil, nil, err
	}

	stream, err := r.Accept()
	if err != nil {
		counters.Failed.Add(1)
		backend.Reset()
		return nil, nil, err
	}

	// The client's handshake comes first, because its identity can select the certificate for the server.
	session, err := t.acceptTLS(r, stream, backend)
	if session != nil {
		stream = session
	}
	if err == nil {
		if server, err = backend.Establish(t.ctx, session); err != nil {
			stream.Reset()
		}
	}
	if err != nil {
		counters.Failed.Add(1)
		stream.Close()
		backend.Close()
		return nil, nil, err
	}

	if rate := backend.PublishRate(); rate > 0 {
		server = relay.Pace(server, rate, t.stack.memory)
	}
	return relay.StreamEnd{Stream: stream}, server, nil
}

// acceptTLS performs the client's handshake, or waits for the one at another gateway. The session is nil
// if the address does not terminate TLS.
func (t *Terminator) acceptTLS(r Request, stream Stream, b backend) (*tlsproxy.Session, error) {
	from, to := r.Addrs()
	server := t.cfg.TLS[to]
	upstream, isUpstream := b.(*tlsproxy.Connection)
	if server == nil && !isUpstream {
		return nil, nil
	}

	ctx, cancel := context.WithTimeoutCause(t.ctx, t.cfg.Limits.Handshake, system.ETIMEDOUT)
	defer cancel()

	if server == nil {
		return nil, upstream.AwaitRemoteTLS(ctx, stream)
	}
	if isUpstream {
		var stop func()
		stream, stop = upstream.Greet(ctx, stream)
		defer stop()
	}
	return tlsproxy.Accept(ctx, server, stream, from, to)
}

// A backend is a connection to a server that waits for the client to be ready.
type backend interface {
	// Establish returns the end to splice. The session is nil if the client does not use TLS.
	Establish(context.Context, *tlsproxy.Session) (relay.End, error)
	// PublishRate is [tlsproxy.Connection.PublishRate].
	PublishRate() int
	Reset()
	Close()
}

// A socketBackend is a server that is not an [Upstream].
type socketBackend struct{ *relay.Socket }

func (b socketBackend) Establish(_ context.Context, session *tlsproxy.Session) (relay.End, error) {
	if session == nil {
		return b.Socket, nil
	}
	return b.Socket, session.SendProxyHeader(b.Socket)
}

func (socketBackend) PublishRate() int { return 0 }

// dialBackend connects to the server that stands behind the address that the client asked for.
func (t *Terminator) dialBackend(r Request) (backend, error) {
	ctx, stop := whileWanted(t.ctx, r)
	defer stop()

	client, server := r.Addrs()
	if upstream := t.cfg.Upstreams[server]; upstream != nil {
		return tlsproxy.Connect(ctx, upstream, client, server, t.cfg.Limits.DialTimeout)
	}

	ctx, cancel := context.WithTimeout(ctx, t.cfg.Limits.DialTimeout)
	defer cancel()

	tlsServer := t.cfg.TLS[server]
	var at netip.AddrPort
	if tlsServer != nil {
		at = tlsproxy.Backend(tlsServer)
	} else {
		at = t.cfg.Map(server)
	}
	c, err := t.connect(ctx, "tcp", at)
	if err != nil {
		return nil, err
	}

	if t.cfg.ProxyProtocol && tlsServer == nil { // A new connection always has room for the header.
		if _, err := relay.TCPProxyHeader(client, server).WriteTo(c); err != nil {
			c.Close()
			return nil, err
		}
	}
	return socketBackend{relay.NewSocket(c)}, nil
}

// connect dials an address that Map or a TLSFront has chosen.
func (t *Terminator) connect(ctx context.Context, network string, at netip.AddrPort) (net.Conn, error) {
	via := t.cfg.Via[at]
	switch {
	case via == nil:
		return t.cfg.Dial(ctx, network, at)
	case network == "tcp":
		return via(ctx)
	}
	return nil, system.ECONNREFUSED // A server in Via gets no UDP.
}

// Close stops answering for the prefixes, resets the connections and waits for them. The resets
// leave through the stack's Read, so another goroutine must be reading.
func (t *Terminator) Close() error {
	t.cancel()
	t.listener.Close()
	t.group.Close()
	t.sessions.Close()
	t.stack.unregister(t)
	return nil
}

var _ io.Closer = (*Terminator)(nil)
