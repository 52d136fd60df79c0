package split

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/internal/packet"
	"sheaf/internal/split/stream"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

const (
	// minMTU is the minimum for IPv6 (RFC 8200 section 5). Segments respect a host's smaller MSS.
	minMTU = 1280
	// timeWait is how long the stack remembers a connection that it closed first. Its packets stay on
	// the local network, and the next connection between the same ports must wait that long.
	timeWait = 500 * time.Millisecond
	// dialTimeout is how long a server may take to answer.
	dialTimeout = 10 * time.Second
	// pollInterval paces the rare waits for another connection's end.
	pollInterval = 10 * time.Millisecond
	// streamShare is the inverse of the part of the memory that is for streams. It is a little less
	// than their part of a connection's cost, so that a peer's streams run out before the stack does.
	streamShare = 5
)

// Config describes split mode at one gateway.
type Config struct {
	// Ports lists the ports of pub-sub servers.
	Ports []uint16
	// TLS lists more servers, whose clients' TLS this gateway terminates.
	TLS map[netip.AddrPort]Termination

	// Redirect is the port to which a firewall rule redirects clients, or 0.
	Redirect uint16
	// NoStack makes the proxy use only the host's sockets. It is not a port then.
	NoStack bool

	MTU    int
	Memory int64 // Memory bounds all connections together, in bytes. Zero selects the default.

	// Route returns the peer behind which a server is, or nil.
	Route func(server netip.Addr) *Peer
	// IsOwn reports whether an address is this host's.
	IsOwn func(netip.Addr) bool
	Clock func() time.Duration
	Log   *slog.Logger
}

// A Termination decrypts the connections to one server, and names the server that gets their bytes.
type Termination struct {
	Front *netstack.TLSFront
	To    netip.AddrPort
}

// A Proxy holds the split connections of a gateway. It is a port: the gateway reads the packets
// that it sends to the hosts.
type Proxy struct {
	*netstack.Stack // Stack is nil with Config.NoStack.
	sockets         *netstack.SocketRelay
	redirected      *net.TCPListener // redirected is nil without Config.Redirect.
	missedRule      sync.Once

	options atomic.Pointer[Options] // options is nil until started is closed.
	enabled atomic.Bool
	started chan struct{}

	cfg    Config
	budget stream.Budget
	// connect relays a stream that the peer has opened to its server, or fails it.
	connect func(c *conn, client, server netip.AddrPort)

	ctx    context.Context
	cancel context.CancelFunc
	mu     sync.Mutex // mu orders the start of a relay with Close.
	relays sync.WaitGroup
}

// New returns a proxy that is off. It opens nothing until [Proxy.Configure] turns it on.
func New(cfg Config) *Proxy {
	cfg.Memory = cmp.Or(cfg.Memory, netstack.DefaultMemory)
	return newProxy(cfg, cfg.Memory/streamShare)
}

// openHostSide opens the stack and the socket in which the hosts' connections end.
func (x *Proxy) openHostSide() (err error) {
	memory := x.cfg.Memory - x.cfg.Memory/streamShare
	x.sockets, x.connect = netstack.NewSocketRelay(memory), x.connectSocket
	if !x.cfg.NoStack {
		err = x.openStack(memory)
	}
	if err == nil && x.cfg.Redirect != 0 {
		x.redirected, err = ListenRedirected(x.cfg.Redirect)
	}
	return err
}

func (x *Proxy) openStack(memory int64) (err error) {
	if x.Stack, err = netstack.NewStack(netstack.StackConfig{MTU: max(x.cfg.MTU, minMTU), Memory: memory, TimeWait: timeWait}); err != nil {
		return err
	}
	x.connect = x.connectServer
	everything := []netip.Prefix{netip.PrefixFrom(netip.IPv4Unspecified(), 0), netip.PrefixFrom(netip.IPv6Unspecified(), 0)}
	_, err = x.Listen(netstack.ListenConfig{Prefixes: everything, Serve: x.serveClient})
	return err
}

func newProxy(cfg Config, streamMemory int64) *Proxy {
	x := &Proxy{cfg: cfg, started: make(chan struct{})}
	x.budget.SetLimit(streamMemory)
	x.ctx, x.cancel = context.WithCancel(context.Background())
	return x
}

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
	return err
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
	client, server, ok := connectionOf(h)
	switch {
	case !ok:
		return Pass
	case new(stream.Segment).Parse(h.Packet):
		return Forged
	case x.Stack != nil && x.HasConnection(server, client):
		x.Input([][]byte{h.Packet})
		return Taken
	case !x.enabled.Load(), h.Proto != ip.TCP || packet.TCPFlags(h)&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) != header.TCPFlagSyn:
		return Pass
	}
	if t, ok := x.cfg.TLS[server]; ok {
		// Without split mode the client's packets cross as they are, still encrypted.
		server, p = t.To, x.cfg.Route(t.To.Addr())
	} else if !x.covers(server) {
		return Pass
	}
	switch {
	case p == nil:
		return Pass
	case x.Stack == nil:
		return x.passUnredirected(client, server)
	}
	return p.admit(now, client, server)
}

// connectionOf returns the source and destination of a TCP segment. For an ICMP error about a
// segment, it returns them as if the packet were the answer to that segment.
func connectionOf(h *ip.Header) (from, to netip.AddrPort, ok bool) {
	const quoteOffset = 8 // RFC 792; RFC 4443 section 3.
	if h.Fragment.Part() || h.Authenticated {
		return from, to, false
	}
	if h.Proto == ip.TCP {
		src, dst := h.Ports()
		return netip.AddrPortFrom(h.Src(), src), netip.AddrPortFrom(h.Dst(), dst), true
	}
	var quote ip.Header
	if _, _, ok := netstack.Quoted(h.Packet); !ok || quote.Parse(h.Payload()[quoteOffset:]) != nil || quote.Proto != ip.TCP {
		return from, to, false
	}
	src, dst := quote.Ports()
	return netip.AddrPortFrom(quote.Dst(), dst), netip.AddrPortFrom(quote.Src(), src), true
}

func (x *Proxy) covers(server netip.AddrPort) bool {
	if servers := x.options.Load().Servers; len(servers) > 0 {
		return slices.Contains(servers, server)
	}
	return slices.Contains(x.cfg.Ports, server.Port())
}

// serveClient completes a client's connection without asking the server, and relays it.
func (x *Proxy) serveClient(r netstack.Request) {
	client, server := r.Addrs()
	if t, ok := x.cfg.TLS[server]; ok {
		x.ServeTLS(x.ctx, r, t.Front, func(host netstack.Stream) (netstack.Stream, error) {
			c := x.open(client, t.To)
			if c == nil {
				return nil, errNoStream
			}
			c.attach(host)
			return c, nil
		})
		return
	}
	host, err := r.Accept()
	if err != nil {
		return
	}
	c := x.open(client, server)
	if c == nil {
		host.Reset()
		host.Close()
		return
	}
	x.relay(c, host)
}

var errNoStream = errors.New("split mode cannot carry another connection")

// open returns a new connection to a server behind a peer, or nil.
func (x *Proxy) open(client, server netip.AddrPort) *conn {
	if p := x.cfg.Route(server.Addr()); p != nil {
		return p.open(client, server)
	}
	return nil
}

// serveStream connects a stream that the peer has opened to its server, in a goroutine of its own.
// It reports false if the proxy is closed.
func (x *Proxy) serveStream(c *conn, client, server netip.AddrPort) bool {
	return x.start(func() { x.connect(c, client, server) })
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

func (x *Proxy) connectServer(c *conn, client, server netip.AddrPort) {
	host, err := x.dial(client, server)
	if err != nil {
		x.cfg.Log.Debug("split connection failed", "peer", c.peer.cfg.Name, "from", client, "to", server, "err", err)
		c.fail(err)
		return
	}
	x.relay(c, host)
}

func (x *Proxy) dial(client, server netip.AddrPort) (netstack.Stream, error) {
	ctx, cancel := context.WithTimeout(x.ctx, dialTimeout)
	defer cancel()
	for x.HasConnection(client, server) { // The previous connection between these ports is closing.
		select {
		case <-time.After(pollInterval):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return x.Dial(ctx, client, server)
}

func (x *Proxy) relay(c *conn, host netstack.Stream) {
	c.attach(host)
	defer context.AfterFunc(x.ctx, c.Reset)()
	x.Splice(host, c)
}
