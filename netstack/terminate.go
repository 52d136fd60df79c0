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
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"

	"sheaf/netstack/system"
)

const (
	serverTimeout  = 10 * time.Second
	defaultPending = 1024
	// A handshake of TLS is three flights and about 5 kB: for 500 clients at once on 1
	// Mbit/s, 20 s.
	longestHandshake = 30 * time.Second
	defaultSessions  = 1024
	maxInFlight      = 1 << 30 // in gVisor's forwarder; Pending is what counts
)

// A Terminator takes the connections for its prefixes that come out of the tunnel.
type Terminator struct {
	cfg    TerminateConfig
	stack  *Stack
	ctx    context.Context
	cancel context.CancelFunc
	group  group

	mu       sync.Mutex // guards pending, from and sessions
	pending  map[stack.TransportEndpointID]pendingClient
	from     map[tcpip.Address]int // how many of pending a client has
	sessions int

	pendingShares, connectionShares, sessionShares shares
}

// A pendingClient waits for its server or for the end of a handshake.
type pendingClient struct {
	owner string
	quote []byte // An ICMP error would quote this part of its SYN.
}

// Terminate makes the stack answer for addresses that are not its own. The server
// is dialed first, and the client's connection completed only then: a client sees
// a refusal as one, and gets an ICMP error, as from a router, if there is no
// answer. End of file and resets pass in both directions, and who reads slowly
// slows the sender down.
//
// UDP datagrams are carried as well, each pair of a client's and a server's
// address and port with a socket of its own until it is idle.
func (s *Stack) Terminate(cfg TerminateConfig) (*Terminator, error) {
	if err := s.checkTerminate(&cfg); err != nil {
		return nil, err
	}
	t := &Terminator{cfg: cfg, stack: s, pending: make(map[stack.TransportEndpointID]pendingClient), from: make(map[tcpip.Address]int)}
	t.group.ends, t.group.memory = &s.terminals, s.memory
	t.ctx, t.cancel = context.WithCancel(context.Background())
	if err := s.adopt(t); err != nil {
		t.cancel()
		return nil, fmt.Errorf("terminate: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	old := *s.terminators.Load()
	for _, other := range old {
		for _, p := range cfg.Prefixes {
			if i := slices.IndexFunc(other.cfg.Prefixes, p.Overlaps); i >= 0 {
				delete(s.open, t)
				t.cancel()
				return nil, fmt.Errorf("terminate %s: %w: %s is terminated already", p, ErrInUse, other.cfg.Prefixes[i])
			}
		}
	}
	if len(old) == 0 {
		s.standIn()
	}
	list := append(slices.Clone(old), t)
	s.terminators.Store(&list)
	return t, nil
}

func (s *Stack) checkTerminate(cfg *TerminateConfig) error {
	if len(cfg.Prefixes) == 0 {
		return fmt.Errorf("terminate: %w: specify the servers' prefixes, such as 10.2.0.0/24", ErrAddress)
	}
	cfg.Prefixes = slices.Clone(cfg.Prefixes)
	for i, p := range cfg.Prefixes {
		if !p.IsValid() || p != p.Masked() || p.Addr().Is4In6() || p.Addr().IsMulticast() || p.Addr().IsLoopback() {
			return fmt.Errorf("terminate %s: %w: specify the servers' prefixes without host bits, such as 10.2.0.0/24", p, ErrAddress)
		}
		if slices.ContainsFunc(cfg.Prefixes[:i], p.Overlaps) {
			return fmt.Errorf("terminate %s: %w: it overlaps another prefix; remove one", p, ErrAddress)
		}
	}
	for _, server := range slices.AppendSeq(slices.Collect(maps.Keys(cfg.TLS)), maps.Keys(cfg.Upstreams)) {
		if !slices.ContainsFunc(cfg.Prefixes, func(p netip.Prefix) bool { return p.Contains(server.Addr()) }) {
			return fmt.Errorf("terminate: TLS for %s: %w: it is in none of the prefixes", server, ErrAddress)
		}
	}
	if cfg.Dial == nil {
		var dialer net.Dialer
		cfg.Dial = func(ctx context.Context, network string, server netip.AddrPort) (net.Conn, error) {
			return dialer.DialContext(ctx, network, server.String())
		}
	}
	if cfg.Map == nil {
		cfg.Map = func(a netip.AddrPort) netip.AddrPort { return a }
	}
	if cfg.Owner == nil {
		cfg.Owner = func(netip.Addr) string { return "" }
	}
	l := &cfg.Limits
	for limit, value := range map[*int]int{&l.Pending: defaultPending, &l.Connections: defaultConnections, &l.Sessions: defaultSessions} {
		if *limit <= 0 {
			*limit = value
		}
	}
	if l.DialTimeout <= 0 {
		l.DialTimeout = serverTimeout
	}
	if l.Handshake <= 0 {
		l.Handshake = longestHandshake
	}
	if l.Idle <= 0 {
		l.Idle = idleSession
	}
	return nil
}

// standIn makes the stack take packets for any address; accepts has let in only
// those for an address that is its own or terminated.
func (s *Stack) standIn() {
	s.stack.SetPromiscuousMode(nicID, true)
	s.stack.SetSpoofing(nicID, true)
	u := udp.NewForwarder(s.stack, s.serveUDP)
	s.stack.SetTransportProtocolHandler(udp.ProtocolNumber, u.HandlePacket)
}

// terminator returns who answers for addr, or nil.
func (s *Stack) terminator(addr netip.Addr) *Terminator {
	for _, t := range *s.terminators.Load() {
		for _, p := range t.cfg.Prefixes {
			if p.Contains(addr) {
				return t
			}
		}
	}
	return nil
}

// offerTCP begins to serve a client if the segment is its SYN. It keeps what an
// ICMP error would quote of it, once per client that waits for its server.
func (s *Stack) offerTCP(id stack.TransportEndpointID, p *stack.PacketBuffer) bool {
	segment := header.TCP(p.TransportHeader().Slice())
	t := s.terminator(addrPort(id.LocalAddress, 0).Addr())
	if t == nil || len(segment) < header.TCPMinimumSize || segment.Flags()&(header.TCPFlagSyn|header.TCPFlagAck) != header.TCPFlagSyn {
		return false
	}
	quote := append(slices.Clone(p.NetworkHeader().Slice()), segment...)
	owner := t.cfg.Owner(addrPort(id.RemoteAddress, 0).Addr())
	t.mu.Lock()
	_, waits := t.pending[id]
	most := t.cfg.Limits.Pending
	admitted := !waits && t.from[id.RemoteAddress] < most-most/4 && t.pendingShares.take(owner, int64(most-len(t.pending)))
	if admitted {
		t.pending[id] = pendingClient{owner, quote}
		t.from[id.RemoteAddress]++
	}
	t.mu.Unlock()
	if !admitted {
		return true // the client asks again
	}
	syns := s.syns
	if s.memory.receiveBuffer() < int64(min(firstBuffer, s.buffer)) {
		syns = s.narrow
	}
	if syns.HandlePacket(id, p) {
		return true
	}
	t.forget(id)
	return false
}

func (t *Terminator) forget(id stack.TransportEndpointID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pendingShares.release(t.pending[id].owner)
	delete(t.pending, id)
	if t.from[id.RemoteAddress]--; t.from[id.RemoteAddress] <= 0 {
		delete(t.from, id.RemoteAddress)
	}
}

// serveTCP serves a client from its SYN on, in a goroutine of its own.
func (s *Stack) serveTCP(r *tcp.ForwarderRequest) {
	id := r.ID()
	server := addrPort(id.LocalAddress, id.LocalPort)
	t := s.terminator(server.Addr())
	if t == nil || !s.terminals.begin() { // closed since offerTCP
		r.Complete(true)
		return
	}
	defer s.terminals.done()
	client := addrPort(id.RemoteAddress, id.RemotePort)
	owner := t.cfg.Owner(client.Addr())
	a := t.admit(owner, server)
	if a == nil {
		s.terminals.refused.Add(1)
		r.Complete(true)
		t.forget(id)
		return
	}
	defer t.connectionShares.release(owner)
	socket, err := t.dial(client, server)
	if err != nil {
		a.close()
		refused := errors.Is(err, system.ECONNREFUSED)
		if refused {
			s.terminals.refused.Add(1)
		} else {
			s.terminals.failed.Add(1)
			t.sendUnreachable(id, server.Addr())
		}
		r.Complete(refused)
		t.forget(id)
		return
	}
	a.watch(flow{server, client})
	near := t.accept(r, a)
	if near == nil {
		t.forget(id)
		s.terminals.failed.Add(1)
		socket.abort()
		socket.close()
		return
	}
	ends, err := t.handshake(near, socket, endpoints{client, server})
	t.forget(id)
	if err != nil {
		s.terminals.failed.Add(1)
		near.close()
		socket.close()
		return
	}
	if front := t.cfg.TLS[server]; front != nil {
		front.active.Add(1)
		defer front.active.Add(-1)
	}
	t.group.splice(ends.a, ends.b)
}

// admit reserves memory and one of the owner's slots for a connection, or returns nil.
func (t *Terminator) admit(owner string, server netip.AddrPort) *account {
	cost := int64(connectionCost)
	if t.cfg.TLS[server] != nil {
		cost += tlsCost
	}
	if u := t.cfg.Upstreams[server]; u != nil && u.TLS != nil {
		cost += tlsCost
	}
	free := min(int64(t.cfg.Limits.Connections)-t.stack.terminals.active.Load(), t.stack.memory.room(cost))
	if !t.connectionShares.take(owner, free) {
		return nil
	}
	a := t.stack.memory.open(cost)
	if a == nil {
		t.connectionShares.release(owner)
	}
	return a
}

// handshake starts TLS on the sides that use it. The client comes first, because its identity can
// select the certificate for the server. After an error, the caller closes both connections.
func (t *Terminator) handshake(near *stackEnd, socket *socketEnd, addresses endpoints) (pair, error) {
	ends := pair{near, socket}
	var client UpstreamClient
	if front := t.cfg.TLS[addresses.server]; front != nil {
		secured, err := t.shake(front, near, socket, addresses)
		if err != nil {
			front.fail(addresses.client, err)
			return pair{}, err // A reset could overtake the alert that gives the reason.
		}
		ends.a, client = secured, secured.client()
	}
	upstream := t.cfg.Upstreams[addresses.server]
	if upstream == nil {
		return ends, nil
	}
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.Limits.DialTimeout)
	defer cancel()
	var err error
	if ends.b, err = upstream.establish(ctx, socket, client); err != nil {
		near.abort()
	}
	return ends, err
}

// accept answers a SYN and waits for the client. If that does not answer in time, it closes
// the account and returns nil.
func (t *Terminator) accept(r *tcp.ForwarderRequest, a *account) *stackEnd {
	id := r.ID()
	deadline := time.AfterFunc(t.cfg.Limits.Handshake, func() { // gVisor's own is two minutes
		if ep := t.stack.stack.FindTransportEndpoint(networkProtocol(a.flow.local.Addr()), tcp.ProtocolNumber, id, nicID); ep != nil {
			ep.Abort()
		}
	})
	queue := new(waiter.Queue)
	ep, err := r.CreateEndpoint(queue)
	deadline.Stop()
	r.Complete(false)
	if err != nil {
		a.close()
		return nil
	}
	a.attach(ep)
	return newStackEnd(ep, queue, a)
}

// dial connects to the server that stands behind the address that the client asked for.
func (t *Terminator) dial(client, server netip.AddrPort) (*socketEnd, error) {
	ctx, cancel := context.WithTimeout(t.ctx, t.cfg.Limits.DialTimeout)
	defer cancel()
	if upstream := t.cfg.Upstreams[server]; upstream != nil {
		return upstream.dial(ctx)
	}
	front := t.cfg.TLS[server]
	var at netip.AddrPort
	if front != nil {
		at = front.cfg.To
	} else {
		at = t.cfg.Map(server)
	}
	c, err := t.connect(ctx, "tcp", at)
	if err != nil {
		return nil, err
	}
	if t.cfg.ProxyProtocol && front == nil {
		// A new connection has room for it.
		if _, err := tcpProxyHeader(client, server).WriteTo(c); err != nil {
			c.Close()
			return nil, err
		}
	}
	return newSocketEnd(c), nil
}

// connect connects with the server at an address that Map or a TLSFront gave.
func (t *Terminator) connect(ctx context.Context, network string, at netip.AddrPort) (net.Conn, error) {
	via := t.cfg.Via[at]
	switch {
	case via == nil:
		return t.cfg.Dial(ctx, network, at)
	case network == "tcp":
		return via(ctx)
	}
	return nil, system.ECONNREFUSED
}

// sendUnreachable tells a client that its server does not answer: from the
// gateway's address, or the server's own if the gateway has none of that family.
func (t *Terminator) sendUnreachable(id stack.TransportEndpointID, server netip.Addr) {
	t.mu.Lock()
	quote := t.pending[id].quote
	t.mu.Unlock()
	from := t.stack.first[familyIndex(server)]
	if !from.IsValid() {
		from = server
	}
	if p := AppendUnreachable(nil, quote, NoHost, from); p != nil {
		t.stack.emit(p)
	}
}

// Close resets the connections, waits for them and stops answering for the
// prefixes. The resets of the stack's side go out by its Read, so somebody has to
// be reading.
func (t *Terminator) Close() error {
	t.cancel()
	s := t.stack
	s.mu.Lock()
	list := slices.DeleteFunc(slices.Clone(*s.terminators.Load()), func(o *Terminator) bool { return o == t })
	s.terminators.Store(&list)
	s.mu.Unlock()
	t.group.close()
	s.abandon(t)
	return nil
}

var _ io.Closer = (*Terminator)(nil)
