package split

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/layer4"
	"sheaf/engine/internal/reflector"
	"sheaf/internal/base/connmem"
	"sheaf/internal/base/timerwheel"
	"sheaf/internal/core/split/stream"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

const (
	// minMTU is the minimum for IPv6 (RFC 8200 section 5). Segments respect a host's smaller MSS.
	minMTU = 1280
	// timeWait is how long the stack remembers a connection that it closed first.
	// It is almost zero, because the stack would ignore a new SYN between the same ports meanwhile.
	// Old packets cannot linger on the local network, and the other host answers a repeated FIN with a reset.
	timeWait = time.Millisecond
	// timerPrecision lets the timers of many connections be late by 3 % of their wait, so that a hub pings in batches.
	timerPrecision = 32
	// The streams get 1/streamShare of the memory. That is a little less than their share of a connection's cost,
	// so that the streams run out of memory before the stack does.
	streamShare = 5
)

// Config describes split mode at one gateway.
type Config struct {
	// TLS lists the servers whose clients' TLS this gateway terminates.
	TLS map[netip.AddrPort]Termination

	// Redirect is the port to which a firewall rule redirects clients, or 0.
	Redirect uint16
	// NoStack makes the proxy use only the host's sockets. It is not a port then.
	NoStack bool
	// Reflector stands in for the stack with NoStack, and may be nil. The proxy calls OpenReflector when it first
	// needs it, and closes it.
	Reflector     *reflector.Reflector
	OpenReflector func()

	MTU    int
	Memory int64         // Memory bounds all connections together, in bytes. Zero leaves that to Pool.
	Pool   *connmem.Pool // Pool is the memory that split mode shares with the rest of the gateway.

	// Route returns the peer behind which a server is, or nil.
	Route func(server netip.Addr) *Peer
	// Adopted returns the peer for a server that has no route, or nil. It may be nil.
	Adopted func(server netip.AddrPort) *Peer
	// ServeAdopted serves a client until ctx ends, if the site chooses that connection's path. Otherwise
	// it reports false. It may be nil.
	ServeAdopted func(ctx context.Context, r netstack.Request) bool
	// Intercept returns the function that connects a peer's stream to its server and relays it, if the gateway does
	// that in place of a host. Otherwise it returns nil. It is called without a lock, and may be nil.
	Intercept func(client, server netip.AddrPort) func(*Request)
	// IsOwn reports whether an address is this host's.
	IsOwn func(netip.Addr) bool
	// Write sends packets to the hosts. They are borrowed for the call.
	Write func(packets [][]byte)
	Clock func() time.Duration
	Log   *slog.Logger
}

// A Termination decrypts the connections to one server, and names the server that gets their bytes.
type Termination struct {
	Front *netstack.TLSFront
	To    netip.AddrPort
	// Passthrough means that Front declines some clients, which then reach the server that they have dialled.
	Passthrough bool
	// Rejected is called if the peer ends a connection after its handshake, without a byte from the server.
	Rejected func(client netip.AddrPort)
}

// A hostStack ends the hosts' TCP connections. It is a [netstack.Stack] or a kernelStack.
type hostStack interface {
	Input(packets [][]byte)
	HasConnection(local, remote netip.AddrPort) bool
	Dial(ctx context.Context, source, server netip.AddrPort) (netstack.Stream, error)
	Splice(a, b netstack.Stream)
}

// A Proxy holds the split connections of a gateway. It is a port: the gateway reads the packets
// that it sends to the hosts.
type Proxy struct {
	*netstack.Stack // Stack is nil with Config.NoStack.
	// hosts is Stack or the reflector's side. It is nil without either.
	hosts      hostStack
	sockets    *netstack.SocketRelay
	redirected *net.TCPListener // redirected is nil without Config.Redirect.
	// isTurningAway is set while the last client was left to packet mode because the kernel could not take it.
	isTurningAway atomic.Bool

	options atomic.Pointer[Options] // options is nil until Configure is called.
	enabled atomic.Bool
	started chan struct{}
	// stopping is set by Drain, and is never cleared.
	stopping atomic.Bool

	cfg    Config
	budget stream.Budget
	resets *resetter
	dials  dialQueue
	timers *timerwheel.Wheel
	// dialling maps the stream.Key of each dial in progress, with the addresses that this end's hosts see, to its *conn.
	dialling sync.Map
	// consulting has the stream.Key of each SYN that waits for its answer, with the addresses in that SYN.
	consulting sync.Map
	// connect relays a stream that the peer has opened to its server, or fails it.
	connect func(c *conn, client, server netip.AddrPort)

	ctx    context.Context
	cancel context.CancelFunc
	mu     sync.Mutex // mu serialises Close with start and ensureStarted.
	relays sync.WaitGroup
}

// New returns a proxy that is off. It opens nothing until [Proxy.Configure] turns it on.
func New(cfg Config) *Proxy {
	cfg.Memory = cmp.Or(cfg.Memory, connmem.Unlimited)
	return newProxy(cfg, cfg.Memory/streamShare)
}

// openHostSide opens the stack and the socket in which the hosts' connections end.
func (x *Proxy) openHostSide() (err error) {
	memory := x.cfg.Memory - x.cfg.Memory/streamShare
	x.sockets, x.connect = netstack.NewSocketRelay(memory), x.connectSocket
	x.sockets.SetPool(x.cfg.Pool)
	switch {
	case !x.cfg.NoStack:
		err = x.openStack(memory)
	case x.cfg.Reflector != nil:
		x.openKernelStack()
	}
	if err == nil && x.cfg.Redirect != 0 {
		x.redirected, err = ListenRedirected(x.cfg.Redirect)
	}
	return err
}

func (x *Proxy) openStack(memory int64) (err error) {
	if x.Stack, err = netstack.NewStack(netstack.StackConfig{MTU: x.MTU(), Memory: memory, Pool: x.cfg.Pool, TimeWait: timeWait}); err != nil {
		return err
	}
	x.hosts, x.connect = x.Stack, x.connectServer
	everything := []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
	_, err = x.Listen(netstack.ListenConfig{Prefixes: everything, Serve: x.serveClient})
	return err
}

func newProxy(cfg Config, streamMemory int64) *Proxy {
	x := &Proxy{cfg: cfg, started: make(chan struct{}), resets: newResetter(cfg.Write)}
	x.resets.isClient = func(key stream.Key) bool { return x.covers(key.Remote) && !x.covers(key.Local) }
	x.budget.Pool = cfg.Pool
	x.budget.SetLimit(streamMemory)
	x.timers = timerwheel.New(timerPrecision)
	x.ctx, x.cancel = context.WithCancel(context.Background())
	return x
}

// MTU returns the size of the largest packet that the proxy sends to a host.
func (x *Proxy) MTU() int { return max(x.cfg.MTU, minMTU) }

// IsFull reports whether split mode is in use and has no memory for a further connection.
func (x *Proxy) IsFull() bool { return x.HasStarted() && !x.budget.HasRoom() }

// Close resets all connections to the hosts.
func (x *Proxy) Close() (err error) {
	x.mu.Lock()
	x.cancel()
	x.mu.Unlock()
	if x.redirected != nil {
		_ = x.redirected.Close() // Only a second call fails.
	}
	if x.Stack != nil {
		err = x.Stack.Close()
	}
	x.relays.Wait()
	return errors.Join(err, x.cfg.Reflector.Close())
}

// Input gives the hosts' packets to the stack or the kernel. They are borrowed until it returns.
func (x *Proxy) Input(packets [][]byte) { x.hosts.Input(packets) }

// Splice copies bytes between two streams until both have half-closed or one breaks, and closes both.
func (x *Proxy) Splice(a, b netstack.Stream) { x.hosts.Splice(a, b) }

// CanAccept reports whether the proxy can end the connections of a server's clients, once it has been started.
func (x *Proxy) CanAccept(server netip.Addr) bool {
	return !x.cfg.NoStack || x.cfg.Reflector.CanAccept(server)
}

// A Verdict says what becomes of a host's packet.
type Verdict uint8

const (
	// Pass leaves the packet to packet mode.
	Pass Verdict = iota
	// Taken means that the proxy has consumed the packet.
	Taken
	// Open means that the packet is a SYN, which the caller gives to Input if the lane is up.
	Open
	// Wait means that the packet is a SYN that must be dropped. The client will repeat it.
	Wait
	// Forged means that the packet must be dropped, because the peer would take it for a segment.
	Forged
)

// Divert decides on a host's packet whose next hop is the peer p. The packet is borrowed.
func (x *Proxy) Divert(now time.Duration, h *ip.Header, p *Peer) Verdict {
	if !x.HasStarted() {
		return Pass
	}
	client, server, ok := layer4.ConnectionOf(h)
	switch {
	case !ok:
		return Pass
	case new(stream.Segment).Parse(h.Packet):
		return Forged
	case x.hosts != nil && x.hosts.HasConnection(server, client):
		x.noteFlags(h, p, client, server)
		x.Input([][]byte{h.Packet})
		return Taken
	case x.resets.input(stream.Key{Local: client, Remote: server}, h):
		return Taken
	case h.Proto != ip.TCP || layer4.TCPFlags(h)&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) != header.TCPFlagSyn:
		return Pass
	}
	verdict := x.judgeSYN(now, client, server, p)
	if _, isPending := x.consulting.Load(stream.Key{Local: client, Remote: server}); isPending && verdict == Pass {
		return Wait // The stack may still answer the client's first SYN, so the server must not answer this one.
	}
	return verdict
}

// IsSecondAnswer reports whether a peer's packet is a server's SYN-ACK for a client that the proxy answers itself. An
// earlier SYN of that client has then crossed in packet mode, as it can just before the gateway restarts.
func (x *Proxy) IsSecondAnswer(h *ip.Header) bool {
	if !layer4.TCPFlags(h).Contains(header.TCPFlagSyn|header.TCPFlagAck) || !x.HasStarted() || x.hosts == nil {
		return false
	}
	server, client, _ := layer4.ConnectionOf(h)
	_, isPending := x.consulting.Load(stream.Key{Local: client, Remote: server})
	return isPending || x.hosts.HasConnection(server, client)
}

// judgeSYN decides on a client's SYN whose next hop is the peer p.
func (x *Proxy) judgeSYN(now time.Duration, client, server netip.AddrPort, p *Peer) Verdict {
	if t, ok := x.cfg.TLS[server]; ok {
		// Without split mode the client's packets cross as they are, still encrypted.
		server, p = t.To, x.peerOf(t.To)
	} else if !x.covers(server) {
		return Pass
	}
	switch {
	case !p.Enabled():
		return Pass
	case x.cfg.NoStack && x.isOwnConnection(client):
		return Pass
	}
	canAccept := x.CanAccept(server.Addr())
	x.isTurningAway.Store(!canAccept)
	if !canAccept {
		return Pass
	}
	return p.clients.admit(now, client, server)
}

// peerOf returns the peer through which a server is reached, or nil.
func (x *Proxy) peerOf(server netip.AddrPort) *Peer {
	if p := x.cfg.Route(server.Addr()); p != nil || x.cfg.Adopted == nil {
		return p
	}
	return x.cfg.Adopted(server)
}

// noteFlags records a host's FIN or reset, which the relay sees only after all bytes before it.
func (x *Proxy) noteFlags(h *ip.Header, p *Peer, from, to netip.AddrPort) {
	flags := layer4.TCPFlags(h)
	if !flags.Intersects(header.TCPFlagFin | header.TCPFlagRst) {
		return
	}
	reset := flags.Contains(header.TCPFlagRst)
	t, terminates := x.cfg.TLS[to]
	if p != nil && (!terminates || t.Passthrough && t.To != to) {
		p.hostCloses(from, to, reset)
	}
	if !terminates {
		return
	}
	if p := x.peerOf(t.To); p != nil {
		p.hostCloses(from, t.To, reset)
	}
}

// start runs a relay in a goroutine for which Close waits. It reports false if the proxy is closed.
func (x *Proxy) start(relay func()) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.ctx.Err() != nil {
		return false
	}
	x.relays.Go(relay)
	return true
}

func (x *Proxy) relay(c *conn, host netstack.Stream) {
	c.attach(host.(hostConn))
	defer context.AfterFunc(x.ctx, c.Reset)()
	x.Splice(host, c)
}
