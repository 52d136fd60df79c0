package pathrace

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/split/hosttcp"
	"sheaf/engine/ways/dialogue"
	"sheaf/internal/base/carryover"
	"sheaf/internal/base/lifecycle"
	"sheaf/internal/base/system"
	"sheaf/netstack"
)

const (
	ms, sec, minute = time.Millisecond, time.Second, time.Minute
	rtt             = 100 * ms

	hello   = "\x16\x03\x01\x00\x04\x01\x00\x00\x00"
	login   = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00"
	publish = "\x30\x04\x00\x01tx"
	refusal = "\x20\x02\x00\x03" // The server is unavailable.
)

// A pipeEnd is one end of a connection without delay.
type pipeEnd struct {
	hosttcp.State // The races call only those methods that follow.

	mu       *sync.Mutex
	other    *pipeEnd
	readable chan struct{}
	bytes    []byte
	err      error
	// lost counts the bytes of this end that a stalled tunnel holds.
	lost int
	// computesUntil is when this end stops waiting for the site's CPU.
	computesUntil time.Time
	hasUnreadEnd  atomic.Bool
	keepsOrder    bool
	// These fields record what the race has set.
	keepalive net.KeepAliveConfig
	attached  hosttcp.Conn
	watcher   *dialogue.Watcher
}

func newPipe() (a, b *pipeEnd) {
	mu := new(sync.Mutex)
	a, b = &pipeEnd{mu: mu, readable: make(chan struct{}, 1)}, &pipeEnd{mu: mu, readable: make(chan struct{}, 1)}
	a.other, b.other = b, a
	return a, b
}

func (p *pipeEnd) signal() {
	select {
	case p.readable <- struct{}{}:
	default:
	}
}

func (p *pipeEnd) TryRead(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := copy(b, p.bytes)
	p.bytes = p.bytes[n:]
	switch {
	case n > 0:
		return n, nil
	case p.err != nil:
		return 0, p.err
	}
	return 0, netstack.ErrWouldBlock
}

func (p *pipeEnd) WaitRead() error {
	<-p.readable
	return nil
}

func (p *pipeEnd) Send(b []byte) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.other.err != nil {
		return system.EPIPE
	}
	p.other.bytes = append(p.other.bytes, b...)
	p.other.signal()
	return nil
}

func (p *pipeEnd) CloseWrite() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.other.err == nil {
		p.other.err = io.EOF
	}
	p.other.signal()
	return nil
}

func (p *pipeEnd) Reset() { p.fail(system.ECONNRESET) }

func (p *pipeEnd) fail(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes = nil
	for _, end := range []*pipeEnd{p, p.other} {
		if end.err == nil || end == p {
			end.err = err
		}
		end.signal()
	}
}

func (p *pipeEnd) Close() { _ = p.CloseWrite() }

func (p *pipeEnd) Unacknowledged() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.lost
}

func (p *pipeEnd) Parts() []carryover.Part { return []carryover.Part{} }

func (p *pipeEnd) IsComputing() bool { return time.Now().Before(p.computesUntil) }

func (p *pipeEnd) HasPeerEnded() bool              { return p.hasUnreadEnd.Load() }
func (p *pipeEnd) KeepsOrder() bool                { return p.keepsOrder }
func (p *pipeEnd) Attach(client hosttcp.Conn)      { p.attached = client }
func (p *pipeEnd) ShowContent(w *dialogue.Watcher) { p.watcher = w }

func (p *pipeEnd) SetKeepAliveConfig(cfg net.KeepAliveConfig) error {
	p.keepalive = cfg
	return nil
}

// Flush waits while a stalled tunnel holds bytes of this end.
func (p *pipeEnd) Flush() {
	for p.Unacknowledged() > 0 && !p.isReset() {
		time.Sleep(sec)
	}
}

func (p *pipeEnd) isReset() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return errors.Is(p.err, system.ECONNRESET)
}

// lose records that bytes which this end has read have not reached the broker.
func (p *pipeEnd) lose(bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.other.lost += bytes
}

// A behaviour says what the server does with the connections on one path.
type behaviour uint8

const (
	answers behaviour = iota // It answers the client's first bytes with the path's letter.
	greets                   // It sends that letter at once.
	refuses
	drops
	closes
	ignores
	// stalls stands for a tunnel that fails right after the server has accepted.
	stalls
	// turnsAway answers with a CONNACK that refuses the login, and closes.
	turnsAway
)

// A world has one Server between fake devices and a fake broker. Its log has what the broker has seen.
type world struct {
	*Server
	t       *testing.T
	ctx     context.Context
	start   time.Time
	woken   chan struct{}
	running sync.WaitGroup

	mu             sync.Mutex
	tunnel, direct behaviour
	thinkTime      time.Duration
	// detour is how much longer a direct leg takes to connect.
	detour time.Duration
	// queueTime is how long a new leg waits for the site's CPU.
	queueTime time.Duration
	// Split mode holds an upload until uploadEnd, and its bytes move until uploadStop.
	uploadStop, uploadEnd time.Duration
	link                  Link
	// isStalled makes the tunnel hold the further bytes of the connections that it has.
	isStalled bool
	// isSplit makes the tunnel's new legs keep their order.
	isSplit bool
	lastLeg *pipeEnd
	// lastRelay has the ends that were spliced last.
	lastRelay [2]netstack.Stream
	// hasDialled has the clients for which the tunnel has been dialled.
	hasDialled map[netip.AddrPort]bool
	// access has the access of each device that lacks some.
	access map[byte]Access
	// gapEnd is when the link returns.
	gapEnd time.Duration
	log    []string
	ports  uint16
}

func runWorld(t *testing.T, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, start: time.Now().Add(-time.Hour), woken: make(chan struct{}, 1), link: Link{RTT: rtt}}
		ctx, cancel := context.WithCancel(t.Context())
		w.ctx = ctx
		w.hasDialled = map[netip.AddrPort]bool{}
		g := gateway{w}
		w.Server = New(Config{Clock: w.clock, Log: slog.New(slog.DiscardHandler), Tunnel: g, Direct: directPath{w}, Splicer: g, Stepper: g, Gate: g})
		w.running.Go(w.stepServer)
		defer w.running.Wait()
		defer w.Close()
		defer cancel()
		test(w)
	})
}

func (w *world) clock() time.Duration { return time.Since(w.start) }

func (w *world) wake() {
	select {
	case w.woken <- struct{}{}:
	default:
	}
}

// change runs f under the lock, and lets the server see the result. It first lets the server finish what is due now.
// Otherwise the scheduler would decide whether a timer that fires at this instant sees the change.
func (w *world) change(f func()) {
	synctest.Wait()
	w.mu.Lock()
	f()
	w.mu.Unlock()
	w.wake()
	synctest.Wait()
}

func (w *world) currentLink() Link {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.link
}

func (w *world) latestLeg() *pipeEnd {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.lastLeg
}

func (w *world) stepServer() {
	for w.ctx.Err() == nil {
		needsPing, deadline := w.Step()
		if needsPing {
			w.mu.Lock()
			w.link.Heard = w.clock()
			w.mu.Unlock()
			continue
		}
		select {
		case <-w.woken:
		case <-time.After(min(deadline-w.clock(), time.Hour)):
		case <-w.ctx.Done():
		}
	}
}

// gap cuts both paths. The tunnel notices after 2 s, and is back a recovery time after the link.
func (w *world) gap(length, recovery time.Duration) {
	w.change(func() { w.gapEnd = w.clock() + length })
	w.running.Go(func() {
		for _, step := range []struct {
			after time.Duration
			down  bool
		}{{2 * sec, true}, {length + recovery - 2*sec, false}} {
			time.Sleep(step.after)
			w.mu.Lock()
			w.link.Down = step.down
			w.mu.Unlock()
			w.wake()
		}
	})
}

// awaitLink waits for the end of a gap, and reports false if ctx ends first.
func (w *world) awaitLink(ctx context.Context) bool {
	w.mu.Lock()
	left := w.gapEnd - w.clock()
	w.mu.Unlock()
	return left <= 0 || lifecycle.Sleep(ctx, left)
}

func (w *world) note(format string, args ...any) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.log = append(w.log, fmt.Sprintf(format, args...))
}

// wantLog checks what the broker has seen since the last call. A letter is a connection on that path, and is
// followed by the bytes that it has brought.
func (w *world) wantLog(want string) {
	w.t.Helper()
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	got := strings.NewReplacer(hello, "hello", login, "login", publish, "+publish").Replace(strings.Join(w.log, " "))
	if got != want {
		w.t.Errorf("the broker has seen %q, want %q", got, want)
	}
	w.log = nil
}

func (w *world) openTunnel(ctx context.Context, from netip.AddrPort, isOptimistic bool) (Leg, error) {
	w.mu.Lock()
	w.hasDialled[from] = true
	w.mu.Unlock()
	if isOptimistic && !w.currentLink().Down {
		return w.openOptimistically(), nil
	}
	if !w.awaitLink(ctx) || w.currentLink().Down {
		return nil, netstack.ErrNoAnswer
	}
	return w.open(ctx, "T", &w.tunnel)
}

// openOptimistically returns a leg at once, and connects it later.
func (w *world) openOptimistically() Leg {
	near, far := newPipe()
	w.mu.Lock()
	w.lastLeg = near
	w.mu.Unlock()
	w.running.Go(func() {
		how, err := w.connect(w.ctx, "T", &w.tunnel)
		if err != nil {
			far.fail(err)
			return
		}
		w.serveBroker(far, "T", how)
	})
	return near
}

func (w *world) open(ctx context.Context, letter string, path *behaviour) (Leg, error) {
	how, err := w.connect(ctx, letter, path)
	if err != nil {
		return nil, err
	}
	near, far := newPipe()
	w.mu.Lock()
	w.lastLeg, near.computesUntil = near, time.Now().Add(w.queueTime)
	near.keepsOrder = w.isSplit && letter == "T"
	w.mu.Unlock()
	w.running.Go(func() { w.serveBroker(far, letter, how) })
	return near, nil
}

func (w *world) connect(ctx context.Context, letter string, path *behaviour) (behaviour, error) {
	if !w.awaitLink(ctx) || !lifecycle.Sleep(ctx, rtt) {
		return 0, ctx.Err()
	}
	w.mu.Lock()
	how := *path
	w.mu.Unlock()
	switch how {
	case drops:
		lifecycle.Sleep(ctx, 2*minute)
		return how, system.ETIMEDOUT
	case refuses:
		w.note("%s!", letter)
		return how, system.ECONNREFUSED
	}
	w.note("%s", letter)
	return how, nil
}

func (w *world) serveBroker(c *pipeEnd, letter string, how behaviour) {
	defer context.AfterFunc(w.ctx, c.Reset)()
	if how == greets {
		_ = c.Send([]byte(letter))
	}
	if how == closes {
		lifecycle.Sleep(w.ctx, rtt)
		c.Close()
		return
	}
	for b := make([]byte, 4*dialogue.MaxGreetingLength); ; {
		n, err := read(c, b)
		w.mu.Lock()
		thinkTime, isStalled := w.thinkTime, w.isStalled && letter == "T"
		w.mu.Unlock()
		switch {
		case err != nil && isStalled:
			return
		case err != nil:
			w.awaitLink(w.ctx)
			c.Close()
			return
		case isStalled, how == stalls:
			c.lose(n)
			continue
		}
		w.note("%s:%s", letter, b[:n])
		if how == turnsAway && lifecycle.Sleep(w.ctx, rtt) {
			_ = c.Send([]byte(refusal))
			c.Close()
			return
		}
		if how == answers && lifecycle.Sleep(w.ctx, rtt+thinkTime) {
			_ = c.Send([]byte(letter))
		}
	}
}

// splice is like the stack's.
func splice(a, b netstack.Stream) {
	copyOneWay := func(dst, src netstack.Stream) {
		for buf := make([]byte, 2*dialogue.MaxGreetingLength); ; {
			n, err := read(src, buf)
			switch {
			case err == nil:
				err = dst.Send(buf[:n])
			case errors.Is(err, io.EOF) && dst.CloseWrite() == nil:
				return
			}
			if err != nil {
				dst.(Stream).Flush()
				dst.Reset()
				src.Reset()
				return
			}
		}
	}
	var back sync.WaitGroup
	back.Go(func() { copyOneWay(a, b) })
	copyOneWay(b, a)
	back.Wait()
	a.Close()
	b.Close()
}

// A client is a device's attempt to connect. It is the request that the server gets.
type client struct {
	*pipeEnd
	w       *world
	address netip.AddrPort
	// first is sent right after the handshake.
	first   string
	began   time.Duration
	hasLeft bool
	// answered is closed once the SYN has its answer, and refusal is that answer if the SYN was refused.
	answered chan struct{}
	refusal  error
}

// dial begins a connection from the device with the given number.
func (w *world) dial(device byte, first string) *client {
	w.ports++
	c := &client{w: w, first: first, began: w.clock(), answered: make(chan struct{})}
	c.address = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 1, 0, device}), w.ports)
	c.pipeEnd, _ = newPipe()
	w.running.Go(func() { w.Serve(w.ctx, c) })
	return c
}

func (c *client) Addrs() (client, server netip.AddrPort) { return c.address, server }

func (c *client) Accept() (netstack.Stream, error) {
	defer close(c.answered)
	c.mu.Lock()
	hasLeft := c.hasLeft
	c.mu.Unlock()
	if hasLeft {
		return nil, system.ECONNRESET
	}
	if c.first != "" {
		_ = c.Send([]byte(c.first))
	}
	return c.other, nil
}

func (c *client) WhileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func (c *client) Refuse(reason error) {
	c.refusal = reason
	close(c.answered)
}

// leave gives the attempt up before its SYN has been answered.
func (c *client) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.hasLeft = true
}

// want waits for the client's next event, which is a path's letter, "refused", "no answer", "reset" or "closed".
// That must come at the given time after its SYN.
func (c *client) want(want string, after time.Duration) *client {
	c.w.t.Helper()
	got := c.next()
	if took := c.w.clock() - c.began; got != want || took != after {
		c.w.t.Errorf("%v has got %q after %v, want %q after %v", c.address, got, took, want, after)
	}
	synctest.Wait()
	return c
}

func (c *client) next() string {
	<-c.answered
	switch {
	case errors.Is(c.refusal, system.ECONNREFUSED):
		return "refused"
	case errors.Is(c.refusal, netstack.ErrNoAnswer):
		return "no answer"
	case c.refusal != nil:
		return c.refusal.Error()
	}
	b := make([]byte, 1)
	switch _, err := read(c.pipeEnd, b); {
	case err == nil:
		return string(b)
	case errors.Is(err, io.EOF):
		return "closed"
	}
	return "reset"
}

// wantOpen checks that nothing has happened to the client's connection.
func (c *client) wantOpen() {
	c.w.t.Helper()
	synctest.Wait()
	if _, err := c.TryRead(make([]byte, 1)); err != netstack.ErrWouldBlock {
		c.w.t.Errorf("%v: the connection has ended after %v: %v", c.address, c.w.clock()-c.began, err)
	}
}
