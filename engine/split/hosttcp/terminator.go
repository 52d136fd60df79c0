package hosttcp

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"sheaf/engine/host/localnet"
	"sheaf/internal/base/carryover"
	"sheaf/internal/base/connmem"
	"sheaf/netstack"
)

const (
	// minMTU is the minimum for IPv6 (RFC 8200 section 5). Segments respect a host's smaller MSS.
	minMTU = 1280
	// timeWait is how long the stack remembers a connection that it closed first.
	// It is almost zero, because the stack would ignore a new SYN between the same ports meanwhile.
	// Old packets cannot linger on the local network, and the other host answers a repeated FIN with a reset.
	timeWait = time.Millisecond
	// spareMemory is what the stack must have left for a further connection to be ended in it.
	// It covers the connections whose handshakes are under way, and their second stack in packet mode.
	spareMemory = 512 << 10
)

// Config describes a [Terminator].
type Config struct {
	// NoStack makes the terminator use only the host's sockets.
	NoStack bool
	// Reflection stands in for the stack with NoStack, and may be nil. The terminator opens and closes it.
	Reflection *Reflection
	// Redirect is the port to which a firewall rule redirects clients, or 0.
	Redirect uint16

	MTU    int
	Memory int64         // Memory bounds all connections together, in bytes.
	Pool   *connmem.Pool // Pool is the memory that they share with the rest of the gateway.

	// Handlers is called when a client arrives, because the handlers are created from the terminator.
	Handlers func() Handlers
	// IsOwn reports whether an address is this host's.
	IsOwn func(netip.Addr) bool
	Log   *slog.Logger
}

// A Chooser serves the clients for which the site chooses a path.
type Chooser interface {
	// Serve answers a client and relays its connection until that or ctx ends. It reports false, and leaves the request
	// alone, if the site does not choose the path to the client's server.
	Serve(ctx context.Context, r Request) bool
}

// A Carrier serves all other clients. Its Serve methods return when the connection has ended.
type Carrier interface {
	Serve(Request)
	// Reaches reports whether a server is behind a peer.
	Reaches(server netip.AddrPort) bool
	// ServeRedirected relays a client that the kernel has already accepted. The caller resets it after an error.
	ServeRedirected(client, server netip.AddrPort, host *Socket) error
}

// Handlers are the next stages of a client's connection.
type Handlers struct {
	Chooser Chooser // Chooser is asked first, and may be nil.
	Carrier Carrier
}

// A tcpStack is a [netstack.Stack] or a kernelStack.
type tcpStack interface {
	Input(packets [][]byte)
	HasConnection(local, remote netip.AddrPort) bool
	Dial(ctx context.Context, source, server netip.AddrPort) (netstack.Stream, error)
	Splice(a, b netstack.Stream)
}

// A Terminator holds the gateway's ends of the hosts' connections. It is safe for concurrent use. The methods that
// concern connections or their memory may be called only once it has been started.
type Terminator struct {
	cfg Config

	started chan struct{}
	// Start sets this group.
	tcp        tcpStack        // tcp is nil unless the terminator takes packets.
	stack      *netstack.Stack // stack is nil with Config.NoStack.
	sockets    *netstack.SocketRelay
	redirected *net.TCPListener // redirected is nil without Config.Redirect.

	ctx    context.Context
	cancel context.CancelFunc
	mu     sync.Mutex // mu serialises Close with Go and Start.
	relays sync.WaitGroup
}

// New returns a terminator that opens nothing until it is started.
func New(cfg Config) *Terminator {
	t := &Terminator{cfg: cfg, started: make(chan struct{})}
	t.ctx, t.cancel = context.WithCancel(context.Background())
	return t
}

// Start opens the stack or the reflector, and the redirect port, unless that has been done.
func (t *Terminator) Start() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.HasStarted() || t.ctx.Err() != nil {
		return t.ctx.Err()
	}
	if err := t.open(); err != nil {
		return err
	}
	close(t.started)
	return nil
}

func (t *Terminator) open() (err error) {
	t.sockets = netstack.NewSocketRelay(t.cfg.Memory)
	t.sockets.SetPool(t.cfg.Pool)
	switch {
	case t.HasStack():
		err = t.openStack()
	case t.cfg.Reflection != nil:
		t.openKernelStack()
	}
	if err == nil && t.cfg.Redirect != 0 {
		t.redirected, err = ListenRedirected(t.cfg.Redirect)
	}
	return err
}

func (t *Terminator) openStack() (err error) {
	t.stack, err = netstack.NewStack(netstack.StackConfig{
		MTU:      t.MTU(),
		Memory:   t.cfg.Memory,
		Pool:     t.cfg.Pool,
		TimeWait: timeWait,
	})
	if err != nil {
		return err
	}
	t.tcp = t.stack
	everything := []netip.Prefix{
		netip.PrefixFrom(netip.IPv4Unspecified(), 0),
		netip.PrefixFrom(netip.IPv6Unspecified(), 0),
	}
	_, err = t.stack.Listen(netstack.ListenConfig{Prefixes: everything, Serve: t.serve})
	return err
}

// serve passes a client's request to the next stage.
func (t *Terminator) serve(request netstack.Request) {
	r := request.(Request) // The stack and the reflector make no other kind.
	if !t.offer(r) {
		t.cfg.Handlers().Carrier.Serve(r)
	}
}

// offer reports whether the chooser has served a request.
func (t *Terminator) offer(r Request) bool {
	chooser := t.cfg.Handlers().Chooser
	return chooser != nil && chooser.Serve(t.ctx, r)
}

// Started returns a channel that is closed once the terminator has been started.
func (t *Terminator) Started() <-chan struct{} { return t.started }

// HasStarted reports whether the terminator has been started.
func (t *Terminator) HasStarted() bool {
	select {
	case <-t.started:
		return true
	default:
		return false
	}
}

// HasStack reports whether the connections end in a TCP/IP stack of the gateway, and not in the kernel.
func (t *Terminator) HasStack() bool { return netstack.HasStack && !t.cfg.NoStack }

// TakesPackets reports whether the terminator has a stack or a reflector. Otherwise it has only redirected clients.
func (t *Terminator) TakesPackets() bool { return t.HasStack() || t.cfg.Reflection != nil }

// Stack returns the stack, whose packets the gateway must pass to the hosts. It is nil unless HasStack is true.
func (t *Terminator) Stack() *netstack.Stack { return t.stack }

// MTU returns the size of the largest packet that the stack sends to a host.
func (t *Terminator) MTU() int { return max(t.cfg.MTU, minMTU) }

// CanAccept reports whether the terminator can end the connections of a server's clients at present.
func (t *Terminator) CanAccept(server netip.Addr) bool {
	return t.HasStack() || t.cfg.Reflection.Reflector().CanAccept(server)
}

// HasRoom reports whether the stack can take a further connection. Sockets are refused only when they are opened.
func (t *Terminator) HasRoom() bool {
	if !t.HasStack() {
		return true
	}
	memory := t.stack.Stats().Memory
	return memory.Limit-memory.Held >= min(spareMemory, memory.Limit/4)
}

// IsGateway reports whether a client is the gateway itself, and not another program on its host.
func (t *Terminator) IsGateway(client netip.AddrPort) bool {
	return localnet.IsOwnPort(client.Port()) && t.cfg.IsOwn(client.Addr())
}

// Input gives the hosts' packets to the stack or the kernel. They are borrowed until it returns.
func (t *Terminator) Input(packets [][]byte) { t.tcp.Input(packets) }

// HasConnection reports whether the packets of a connection belong to the terminator.
func (t *Terminator) HasConnection(local, remote netip.AddrPort) bool {
	return t.tcp != nil && t.tcp.HasConnection(local, remote)
}

// Dial connects to a server from a client's address and port.
func (t *Terminator) Dial(ctx context.Context, client, server netip.AddrPort) (Stream, error) {
	return AsStream(t.tcp.Dial(ctx, client, server))
}

// Splice copies bytes between a client and a server until both have half-closed or one breaks, and closes both.
func (t *Terminator) Splice(client, server netstack.Stream) { t.tcp.Splice(client, server) }

// Sockets returns the relay for the kernel's sockets, which also accounts for their memory.
func (t *Terminator) Sockets() *netstack.SocketRelay { return t.sockets }

// ReserveTLS reserves the memory of one TLS session until release is called, and reports whether there was room.
func (t *Terminator) ReserveTLS() (release func(), ok bool) { return t.sockets.AdmitTLS() }

// ReserveResumed is like ReserveTLS for what a relay of the gateway's previous process needs beside the stack's
// connections: the session of a client, and the socket of a redirected one.
func (t *Terminator) ReserveResumed(saved *carryover.Relay) (release func(), ok bool) {
	switch {
	case saved.Client.TLS != nil:
		return t.ReserveTLS()
	case saved.Client.Socket != nil:
		return t.sockets.Release, t.sockets.Admit()
	}
	return func() {}, true
}

// Context returns a context that ends when the terminator is closed.
func (t *Terminator) Context() context.Context { return t.ctx }

// Go runs a relay in a goroutine for which Close waits. It reports false if the terminator is closed.
func (t *Terminator) Go(relay func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.ctx.Err() != nil {
		return false
	}
	t.relays.Go(relay)
	return true
}

// Close resets all connections to the hosts.
func (t *Terminator) Close() (err error) {
	t.mu.Lock()
	t.cancel()
	t.mu.Unlock()
	if t.redirected != nil {
		_ = t.redirected.Close() // Only a second call fails.
	}
	if t.stack != nil {
		err = t.stack.Close()
	}
	t.relays.Wait()
	return errors.Join(err, t.cfg.Reflection.Reflector().Close())
}
