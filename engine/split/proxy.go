package split

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/engine/packet/layer4"
	"sheaf/engine/split/hosttcp"
	"sheaf/engine/split/keepalive"
	"sheaf/engine/split/stream"
	"sheaf/internal/base/connmem"
	"sheaf/internal/base/timerwheel"
	"sheaf/netstack/tlsproxy"
	"sheaf/parsers/ip"
)

const (
	// timerPrecision lets the timers of many connections be late by 3 % of their wait, so that a hub pings in batches.
	timerPrecision = 32
	// The streams get 1/streamShare of the memory. That is a little less than their share of a connection's cost,
	// so that the streams run out of memory before the stack does.
	streamShare = 5
)

// ShareMemory divides the bytes that all connections may use between their streams and their ends at the hosts.
// Zero means no limit.
func ShareMemory(total int64) (streams, hosts int64) {
	total = cmp.Or(total, connmem.Unlimited)
	return total / streamShare, total - total/streamShare
}

// A Router knows which peer leads to a server.
type Router interface {
	// PeerOf returns the peer through which new connections reach a server, or nil.
	PeerOf(server netip.AddrPort) *Peer
}

// Config describes split mode at one gateway.
type Config struct {
	// Hosts ends the hosts' connections. The proxy starts it when split mode is first turned on, and closing it resets
	// all streams.
	Hosts  *hosttcp.Terminator
	Router Router
	// Interceptor may be nil. The slim build does not call it.
	Interceptor Interceptor
	// TLS lists the servers whose clients' TLS this gateway terminates.
	TLS map[netip.AddrPort]Termination

	Memory int64         // Memory bounds all streams together, in bytes.
	Pool   *connmem.Pool // Pool is the memory that split mode shares with the rest of the gateway.

	// Write sends packets to the hosts. They are borrowed for the call.
	Write func(packets [][]byte)
	Clock func() time.Duration
	Log   *slog.Logger
}

// A Termination decrypts the connections to one server, and names the server that gets their bytes.
type Termination struct {
	Front *tlsproxy.Server
	To    netip.AddrPort
	// Passthrough means that Front declines some clients, which then reach the server that they have dialled.
	Passthrough bool
	// Rejected is called if the peer ends a connection after its handshake, without a byte from the server.
	Rejected func(client netip.AddrPort)
}

// A Proxy holds the split connections of a gateway.
type Proxy struct {
	hosts *hosttcp.Terminator
	// isTurningAway is set while the last client was left to packet mode because the kernel could not take it.
	isTurningAway atomic.Bool

	options atomic.Pointer[Options] // options is nil until Configure is called.
	enabled atomic.Bool
	// stopping is set by Stop, and is never cleared.
	stopping atomic.Bool

	cfg       Config
	budget    stream.Budget
	resets    *resetter
	dials     dialQueue
	sequences sequenceTable
	arrivals  arrivalTable
	timers    *timerwheel.Wheel
	// dialling maps the stream.Key of each dial in progress, with the addresses that this
	// end's hosts see, to its *conn.
	dialling sync.Map
	// consulting has the stream.Key of each SYN that waits for its answer, with the addresses in that SYN.
	consulting sync.Map
	// connect relays a stream that the peer has opened to its server, or fails it.
	connect func(c *conn, client, server netip.AddrPort)
}

// New returns a proxy that is off until [Proxy.Configure] turns it on.
func New(cfg Config) *Proxy {
	x := &Proxy{cfg: cfg, hosts: cfg.Hosts, resets: newResetter(cfg.Write), timers: timerwheel.New(timerPrecision)}
	x.connect = x.connectHost
	x.resets.isClient = func(key stream.Key) bool { return x.covers(key.Remote) && !x.covers(key.Local) }
	x.budget.Pool = cfg.Pool
	x.budget.SetLimit(cfg.Memory)
	return x
}

// IsFull reports whether split mode is in use and has no memory for a further connection.
func (x *Proxy) IsFull() bool { return x.hosts.HasStarted() && !x.budget.HasRoom() }

// TerminatesTLS reports whether the proxy terminates the TLS of a server's clients.
func (x *Proxy) TerminatesTLS(server netip.AddrPort) bool {
	_, terminates := x.cfg.TLS[server]
	return terminates
}

// A Verdict says what becomes of a host's packet.
type Verdict uint8

const (
	// Pass leaves the packet to packet mode.
	Pass Verdict = iota
	// Taken means that the proxy has consumed the packet.
	Taken
	// Open means that the packet is a SYN, which the caller gives to [hosttcp.Terminator.Input] if the lane is up.
	Open
	// Wait means that the packet is a SYN that must be dropped. The client will repeat it.
	Wait
	// Forged means that the packet must be dropped, because the peer would take it for a segment.
	Forged
)

// Divert decides on a host's packet whose next hop is the peer p. The packet is borrowed, and the proxy may be nil.
func (x *Proxy) Divert(now time.Duration, h *ip.Header, p *Peer) Verdict {
	if x == nil || !x.hosts.HasStarted() {
		return Pass
	}
	client, server, ok := layer4.ConnectionOf(h)
	switch {
	case !ok:
		return Pass
	case new(stream.Segment).Parse(h.Packet):
		return Forged
	case x.hosts.HasConnection(server, client):
		x.Observe(h, p)
		x.hosts.Input([][]byte{h.Packet})
		return Taken
	case x.resets.input(stream.Key{Local: client, Remote: server}, h):
		return Taken
	case h.Proto != ip.TCP ||
		layer4.TCPFlags(h)&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) != header.TCPFlagSyn:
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
	if !layer4.TCPFlags(h).Contains(header.TCPFlagSyn|header.TCPFlagAck) ||
		!x.hosts.HasStarted() ||
		!x.hosts.TakesPackets() {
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
		server = t.To
		p = x.cfg.Router.PeerOf(t.To)
	} else if !x.covers(server) {
		return Pass
	}
	switch {
	case !p.Enabled():
		return Pass
	case !x.hosts.HasStack() && x.hosts.IsGateway(client):
		return Pass
	}
	canAccept := x.hosts.CanAccept(server.Addr())
	x.isTurningAway.Store(!canAccept)
	if !canAccept {
		return Pass
	}
	return p.clients.admit(now, client, server)
}

// Observe records what a host's packet shows, and the relay does not: when its bytes have arrived, a TCP keepalive, or a
// FIN or a reset ahead of the bytes before it. The packet is borrowed, and the peer of its destination may be nil.
func (x *Proxy) Observe(h *ip.Header, p *Peer) {
	from, to, _ := layer4.ConnectionOf(h)
	if hasBytes(h) {
		x.arrivals.record(x.cfg.Clock(), from)
	}

	var sign hostSign
	switch flags := layer4.TCPFlags(h); {
	case flags.Contains(header.TCPFlagRst):
		sign = signReset
	case flags.Contains(header.TCPFlagFin):
		sign = signFIN
	case x.sequences.isKeepalive(h):
		sign = signKeepalive
	default:
		return
	}

	t, terminates := x.cfg.TLS[to]
	if p != nil && (!terminates || (t.Passthrough && t.To != to)) {
		p.hostShows(from, to, sign)
	}
	if !terminates {
		return
	}
	if p := x.cfg.Router.PeerOf(t.To); p != nil {
		p.hostShows(from, t.To, sign)
	}
}

func (x *Proxy) relay(c *conn, host hosttcp.Stream) {
	c.attach(host)
	defer context.AfterFunc(x.hosts.Context(), c.Reset)()
	if c.side == keepalive.Client {
		x.hosts.Splice(host, c)
	} else {
		x.hosts.Splice(c, host)
	}
}
