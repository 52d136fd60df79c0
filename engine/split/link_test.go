package split

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/packet/prefixmap"
	"sheaf/engine/split/hold"
	"sheaf/engine/split/hosttcp"
	"sheaf/internal/base/lifecycle"
	"sheaf/netstack"
	"sheaf/parsers/builtin"
)

const (
	ms, sec = time.Millisecond, time.Second
	delay   = 50 * ms // delay is the link's one-way delay.
	burst   = 5 * ms
)

var broker = netip.MustParseAddrPort("10.2.0.10:1883")

// A gateway is one end of a link, without a TCP stack. Tests play the hosts on its conns.
type gateway struct {
	*Peer
	accepted chan *conn
	// dialsSlowly leaves it to the test to connect or fail the accepted conns.
	dialsSlowly bool
}

// PeerOf implements [Router].
func (g *gateway) PeerOf(netip.AddrPort) *Peer { return g.Peer }

// A link joins two gateways with a lane that loses nothing until its epoch ends.
type link struct {
	t         *testing.T
	start     time.Time
	site, hub *gateway
	stop      func()
	port      uint16

	mu     sync.Mutex
	frames int
	// gap is the least time between the site's frames, which then have one segment each.
	gap time.Duration
	// decoding is the time between a frame's acknowledgement and its segments, in which other goroutines run.
	decoding time.Duration
}

// bubble runs a test in virtual time. The site's windows are 10 s, and the hub has the defaults.
func bubble(t *testing.T, test func(*testing.T, *link)) {
	synctest.Test(t, func(t *testing.T) {
		l := &link{t: t, start: time.Now().Add(-sec)}
		l.site, l.hub = l.newGateway(10*sec), l.newGateway(burst)
		l.up()
		defer func() {
			l.down()
			l.site.Reset()
			l.hub.Reset()
			time.Sleep(time.Hour) // The hosts' goroutines end with their connections.
		}()
		test(t, l)
	})
}

func (l *link) now() time.Duration { return time.Since(l.start) }

func (l *link) newGateway(window time.Duration) *gateway {
	g := &gateway{accepted: make(chan *conn, 100)}
	policy := hold.NewPolicy(hold.Settings{Window: window, ConfirmWindow: window, Burst: burst}, builtin.Registry())
	x := New(Config{Hosts: l.startHosts(hosttcp.Config{NoStack: true}), Router: g, Memory: 1 << 30, Clock: l.now, Log: slog.New(slog.DiscardHandler)})
	x.options.Store(&Options{Policy: policy, Heartbeat: time.Minute})
	x.enabled.Store(true)
	x.connect = func(c *conn, _, _ netip.AddrPort) {
		if !g.dialsSlowly {
			c.connected()
		}
		g.accepted <- c
	}
	g.Peer = x.NewPeer(PeerConfig{PrefixMap: func() *prefixmap.Map { return nil }, Wake: func() {}, IsDown: func() bool { return false }})
	g.SetMemory(1 << 30)
	return g
}

func (l *link) startHosts(cfg hosttcp.Config) *hosttcp.Terminator {
	hosts := hosttcp.New(cfg)
	if err := hosts.Start(); err != nil {
		l.t.Fatal(err)
	}
	return hosts
}

// A frame is in flight until the time at.
type frame struct {
	at       time.Time
	segments [][]byte
	acked    uint64
	asks     bool
}

// up begins an epoch.
func (l *link) up() {
	ctx, cancel := context.WithCancel(context.Background())
	var ends sync.WaitGroup
	toSite, toHub := make(chan frame, 1000), make(chan frame, 1000)
	siteWake, hubWake := make(chan struct{}, 1), make(chan struct{}, 1)
	siteOffer, hubOffer := l.site.Offer(), l.hub.Offer()
	l.site.Begin(hubOffer, func() { lifecycle.Signal(siteWake) }, func(error) { cancel() })
	l.hub.Begin(siteOffer, func() { lifecycle.Signal(hubWake) }, func(error) { cancel() })
	site, hub := l.site.Peer, l.hub.Peer
	ends.Go(func() { l.run(ctx, site, siteWake, toSite, toHub) })
	ends.Go(func() { l.run(ctx, hub, hubWake, toHub, toSite) })
	l.stop = func() {
		cancel()
		ends.Wait()
		site.End(nil)
		hub.End(nil)
	}
}

// down ends the epoch.
func (l *link) down() { l.stop() }

// run is one end of the lane. Like thin datagrams, it answers a request within 250 ms.
func (l *link) run(ctx context.Context, p *Peer, wake <-chan struct{}, in <-chan frame, out chan<- frame) {
	const never = 1000 * time.Hour
	var written, decoded uint64
	var arriving []frame
	var freeAt time.Duration
	answerAt := never
	for {
		now := l.now()
		for ; len(arriving) > 0 && !time.Now().Before(arriving[0].at); arriving = arriving[1:] {
			f := arriving[0]
			decoded++
			if f.asks {
				answerAt = min(answerAt, now+250*ms)
			}
			p.Heard(now, f.acked, 2*delay)
			time.Sleep(l.decodingTime())
			now = l.now()
			p.Receive(now, f.segments, func([]byte, bool) bool { return true })
		}
		l.mu.Lock()
		gap := l.gap
		l.mu.Unlock()
		if max(min(answerAt, p.Deadline()), freeAt) <= now {
			f := frame{at: time.Now().Add(delay), acked: decoded}
			for b := p.Next(nil, now, written+1, false); b != nil; b = p.Next(nil, now, written+1, false) {
				f.segments = append(f.segments, b)
				if gap > 0 && p == l.site.Peer {
					freeAt = now + gap
					break
				}
			}
			// The codec keeps the order of each connection's segments, but not that between connections.
			slices.SortStableFunc(f.segments, func(a, b []byte) int { return bytes.Compare(b[20:24], a[20:24]) })
			if len(f.segments) > 0 || answerAt <= now {
				written++
				f.asks, answerAt = p.Flushed(now, written, 10, answerAt != never), never
				out <- f
				l.mu.Lock()
				l.frames++
				l.mu.Unlock()
			}
		}
		sleep := max(min(answerAt, p.Deadline()), freeAt) - now
		if len(arriving) > 0 {
			sleep = min(sleep, time.Until(arriving[0].at))
		}
		select {
		case <-ctx.Done():
			return
		case f := <-in:
			arriving = append(arriving, f)
		case <-wake:
		case <-time.After(sleep):
		}
	}
}

// slowDown lets the site send only one segment in each gap.
func (l *link) slowDown(gap time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.gap = gap
}

// decodeSlowly delays the segments of each frame, but not its acknowledgement.
func (l *link) decodeSlowly(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.decoding = d
}

func (l *link) decodingTime() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.decoding
}

// framesDuring returns how many frames cross while f runs.
func (l *link) framesDuring(f func()) int {
	l.mu.Lock()
	before := l.frames
	l.mu.Unlock()
	f()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.frames - before
}

// A host reads everything that a conn gives it, as the relay does.
type host struct {
	*conn
	l *link

	mu     sync.Mutex
	got    []byte
	err    error
	ended  time.Duration
	answer bool // answer makes the host reply to pings, as a broker does.
	pings  int
}

func (l *link) newHost(c *conn, answer bool) *host {
	h := &host{conn: c, l: l, answer: answer}
	go h.read()
	return h
}

func (h *host) read() {
	buf := make([]byte, 4096)
	for {
		n, err := h.TryRead(buf)
		if errors.Is(err, netstack.ErrWouldBlock) {
			_ = h.WaitRead()
			continue
		}
		h.mu.Lock()
		pinged := h.answer && string(buf[:n]) == ping
		if pinged {
			h.pings++
		} else {
			h.got = append(h.got, buf[:n]...)
		}
		if err != nil {
			h.err, h.ended = err, h.l.now()
		}
		h.mu.Unlock()
		if pinged {
			_ = h.Send([]byte(pong))
		}
		if err != nil {
			return
		}
	}
}

func (h *host) send(text string) {
	h.l.t.Helper()
	if err := h.Send([]byte(text)); err != nil {
		h.l.t.Fatal(err)
	}
}

// want checks what the host has got since the last call, and how its connection has ended.
func (h *host) want(text string, end error) {
	h.l.t.Helper()
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if got := string(h.got); got != text || !errors.Is(h.err, end) {
		h.l.t.Fatalf("at %v the host has %.80q and %v, want %.80q and %v", h.l.now(), got, h.err, text, end)
	}
	h.got = nil
}

// locked returns a field of the host.
func locked[T any](h *host, field *T) T {
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	return *field
}

// hangUp closes the host's side and, once the other side has ended, the connection.
func (h *host) hangUp() {
	_ = h.CloseWrite()
	if locked(h, &h.err) == io.EOF {
		h.Close()
	}
}

// open returns a new client.
func (l *link) open() *host {
	return l.newHost(l.site.clients.open(l.nextClient(), broker, false), false)
}

// nextClient returns an address with a port that has not been used.
func (l *link) nextClient() netip.AddrPort {
	l.port++
	return netip.AddrPortFrom(netip.MustParseAddr("10.1.0.7"), l.port)
}

// A fakeSocket is a [hosttcp.Conn] whose state the test sets.
type fakeSocket struct {
	backlog            atomic.Int64
	reset              atomic.Bool
	retransmits, ended atomic.Bool
	watcher            atomic.Pointer[func()]
	keepalive          atomic.Pointer[net.KeepAliveConfig]
	heardAt            atomic.Pointer[time.Time]
}

func attachSocket(c *conn) *fakeSocket {
	s := new(fakeSocket)
	c.attach(s)
	return s
}

func (s *fakeSocket) Reset()              { s.reset.Store(true) }
func (s *fakeSocket) Unacknowledged() int { return int(s.backlog.Load()) }

func (s *fakeSocket) SendKeepalive()           {}
func (s *fakeSocket) SegmentsReceived() uint64 { return 0 }

func (s *fakeSocket) Silence() time.Duration {
	if at := s.heardAt.Load(); at != nil {
		return time.Since(*at)
	}
	return 0
}

func (s *fakeSocket) Watch(f func()) { s.watcher.Store(&f) }

// acknowledge takes one byte off the backlog.
func (s *fakeSocket) acknowledge() {
	left := s.backlog.Add(-1)
	if f := s.watcher.Load(); left == 0 && f != nil {
		(*f)()
	}
}

func (s *fakeSocket) Health() (retransmits, ended bool) { return s.retransmits.Load(), s.ended.Load() }

func (s *fakeSocket) SetKeepAliveConfig(config net.KeepAliveConfig) error {
	s.keepalive.Store(&config)
	return nil
}

// connect returns a client and a broker that have exchanged a CONNECT and a CONNACK.
func (l *link) connect(connect string) (client, server *host) {
	l.t.Helper()
	client = l.open()
	client.send(connect)
	server = l.newHost(<-l.hub.accepted, true)
	server.want(connect, nil)
	server.send(connack)
	time.Sleep(burst + delay)
	client.want(connack, nil)
	return client, server
}
