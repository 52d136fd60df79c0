//go:build linux

package simulate

import (
	"context"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sheaf/engine"
	"sheaf/engine/lane"
	"sheaf/engine/status"
	"sheaf/tunnel"
)

// A process is one run of a gateway. It acts as the gateway's [engine.Port], [tunnel.Network] and
// [slog.Handler].
type process struct {
	site     *site
	gateway  *engine.Gateway
	cancel   context.CancelCauseFunc
	exited   chan struct{}
	device   chan []byte   // device holds the packets that the gateway has not yet read.
	traffic  chan struct{} // traffic wakes the workers of the splitStack.
	activity chan struct{} // activity says that a packet may soon pass between the gateway's stacks.
	hasRead  atomic.Bool   // hasRead is set by the first Read.
	closed   bool          // closed is set once the port is closed.
	backlog  chan struct{} // backlog is set while the UDP sockets claim to have unread packets.
	sockets  []io.Closer
	steered  map[netip.AddrPort][]netip.Prefix // steered holds the sources for each adopted server.
	stopping bool                              // stopping is set once the gateway has been told to stop.
	killed   bool                              // After killed is set, the gateway's actions have no effect.
}

// deviceQueue is the number of packets that a TUN interface queues.
const deviceQueue = 500

func (p *process) BatchSize() int { return 4 }

func (p *process) Read(bufs [][]byte, sizes []int) (n int, err error) {
	p.hasRead.Store(true)
	for ; n == 0 || n < len(bufs) && len(p.device) > 0; n++ {
		packet, ok := <-p.device
		if !ok {
			return n, os.ErrClosed
		}
		sizes[n] = copy(bufs[n], packet)
	}
	p.noteTraffic()
	return n, nil
}

func (p *process) Write(packets [][]byte) error {
	if read(p.site.w, &p.closed) {
		return os.ErrClosed
	}
	defer p.noteTraffic()
	for _, packet := range packets {
		if bug := p.site.w.plan.bug; bug != nil {
			bug(p.site, slices.Clone(packet))
		} else if r := p.site.router; r == nil || r.accepts(packet) {
			p.site.fromGateway(packet)
		}
	}
	return nil
}

func (p *process) Close() error {
	p.site.w.mu.Lock()
	defer p.site.w.mu.Unlock()
	if !p.closed {
		p.closed = true
		close(p.device)
	}
	return nil
}

// kill closes the process's descriptors, as the kernel does when a process dies.
func (p *process) kill() {
	p.site.w.locked(func() { p.killed = true })
	p.Close()
	for _, s := range read(p.site.w, &p.sockets) {
		s.Close()
	}
}

// exitsWithin waits for the gateway to end, and reports whether it has done so in time.
func (p *process) exitsWithin(limit time.Duration) bool {
	select {
	case <-p.exited:
		return true
	case <-time.After(limit):
		return false
	}
}

// furtherDrain returns how much longer the manual lets a gateway deliver, whose stop began at the given time.
func (p *process) furtherDrain(began time.Duration) time.Duration {
	w := p.site.w
	switch {
	case w.wasLinkCutSince(began):
		return max(drainLimit-w.plan.draining, 0)
	case p.hasMissedGoodbye():
		return silentPeerWait
	}
	return 0
}

// hasMissedGoodbye reports whether the gateway still has a connection to a peer that no longer runs. That happens if the
// link loses the last packet of a peer that stops.
func (p *process) hasMissedGoodbye() bool {
	w := p.site.w
	return slices.ContainsFunc(p.gateway.Status().Peers, func(peer status.Peer) bool {
		isGone := func(s *site) bool { return s.name == peer.Name && read(w, &s.process) == nil }
		keepsConnection := peer.Connected || peer.State == string(tunnel.StateSilent)
		return keepsConnection && slices.ContainsFunc(w.sites, isGone)
	})
}

func (p *process) own(socket io.Closer) {
	p.site.w.locked(func() { p.sockets = append(p.sockets, socket) })
	if read(p.site.w, &p.killed) {
		socket.Close()
	}
}

// openConnections returns the remote addresses of the TCP sockets that the process has not closed.
func (p *process) openConnections() (remotes []netip.AddrPort) {
	for _, s := range read(p.site.w, &p.sockets) {
		if c, ok := s.(*tcpConn); ok && !c.closed.Load() {
			remotes = append(remotes, netip.MustParseAddrPort(c.remote.String()))
		}
	}
	return remotes
}

func (p *process) ListenUDP(network, address string) (tunnel.UDPConn, error) {
	c, err := p.site.uplink.listenUDP(network, address)
	if err != nil {
		return nil, err
	}
	p.own(c)
	return processUDP{c, p}, nil
}

// A processUDP is a socket that reports the backlog of its process.
type processUDP struct {
	tunnel.UDPConn
	process *process
}

func (c processUDP) Backlog() <-chan struct{} { return read(c.process.site.w, &c.process.backlog) }

func (p *process) ListenTCP(string) (tunnel.TCPListener, error) {
	l := p.site.uplink.kernel.listen(gatewayPort, p.own)
	p.own(l)
	return l, nil
}

func (p *process) DialTCP(ctx context.Context, address string, mss int) (tunnel.TCPConn, error) {
	from, to := p.site.uplink.kernel, netip.MustParseAddrPort(address)
	if to.Addr().IsPrivate() {
		from = read(p.site.w, &p.site.lanHost).host
	}
	c, err := from.dial(ctx, to, mss)
	if err == nil {
		p.own(c)
	}
	return c, err
}

const (
	hubName = "hub.example"
	// A lookup sends an A and an AAAA query. These are the IP bytes of both and of their answers.
	dnsQueryBytes, dnsAnswerBytes = 2 * 75, 2 * 125
	// These are the defaults of resolv.conf(5).
	dnsAttempts, dnsTimeout = 2, 5 * sec
)

// LookupNetIP resolves the hub's name at a server on the far side of the link. No other name exists.
func (p *process) LookupNetIP(ctx context.Context, _, name string) ([]netip.Addr, error) {
	if addr, err := netip.ParseAddr(name); err == nil {
		return []netip.Addr{addr}, nil
	}
	if name != hubName {
		return nil, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
	}
	w := p.site.w
	for range dnsAttempts {
		w.note("%s looks up %s", p.site.name, name)
		silent := read(w, &w.dnsSilent)
		bytes, wait := dnsQueryBytes+dnsAnswerBytes, read(w, &w.link).RTT()
		if silent {
			bytes, wait = dnsQueryBytes, dnsTimeout
		}
		w.locked(func() { w.offered, w.carried = w.offered+bytes, w.carried+bytes })
		if !sleep(ctx, wait) {
			break
		}
		if !silent {
			return []netip.Addr{gatewayAddr(1)}, nil
		}
	}
	return nil, &net.DNSError{Name: name, Err: "i/o timeout", IsTimeout: true}
}

func (p *process) PathMTU(net.Addr) int       { return read(p.site.w, &p.site.uplink.knownMTU) }
func (p *process) Source(net.Addr) netip.Addr { return p.site.uplink.inner }

func (p *process) Enabled(context.Context, slog.Level) bool { return !read(p.site.w, &p.killed) }
func (p *process) WithAttrs([]slog.Attr) slog.Handler       { return p }
func (p *process) WithGroup(string) slog.Handler            { return p }

// Handle checks a log record. No network fault may make a gateway report a protocol violation or an
// internal error.
func (p *process) Handle(_ context.Context, r slog.Record) error {
	line := p.site.name + ": " + r.Message
	for a := range r.Attrs {
		line += " " + a.String()
	}
	p.site.w.note("%s", line)
	if logged := p.site.w.plan.logged; logged != nil {
		logged(p.site, r)
	}
	for _, err := range []error{
		lane.ErrPeer, lane.ErrOwn, tunnel.ReasonCorrupt, tunnel.ReasonMalformed, tunnel.ReasonLimit, tunnel.ReasonVersion,
	} {
		isExpected := err == tunnel.ReasonLimit && p.site.w.plan.exceedsMemory
		if strings.Contains(line, err.Error()) && !isExpected {
			p.site.w.find(blame, "%s", line)
		}
	}
	return nil
}
