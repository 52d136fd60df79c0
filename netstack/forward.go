//go:build !slim

package netstack

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"sheaf/netstack/internal/budget"
	"sheaf/netstack/internal/relay"
	"sheaf/netstack/system"
)

const (
	dialTimeout        = 30 * time.Second
	defaultConnections = 16384
	acceptPause        = 50 * time.Millisecond // before trying again when the host has no descriptors left
	firstProbe         = 250 * time.Millisecond
	lastProbe          = 5 * time.Second
)

// A Forwarder is a listener of the host whose connections go on through the stack.
//
// An ordinary socket cannot leave a SYN unanswered until the far end has been
// asked: the kernel answers it at once. So the listener is open only while To
// answers. The first connection that To refuses, or that cannot be made, is
// reset and closes it; from then on the host refuses connections, as To would,
// and the Forwarder connects to To by itself, after 250 ms, then ever later up to
// 5 s, until that succeeds. It begins in this state. A health check that connects
// learns what it would learn beside the server, at the latest the second time.
type Forwarder struct {
	cfg      ForwardConfig
	stack    *Stack
	listener *relay.Listener
	group    relay.Group
	cancel   context.CancelFunc
	slots    chan struct{} // one element per connection
	retry    chan struct{} // capacity 1: ask To again now
	running  sync.WaitGroup
}

// Forward listens on cfg.From and connects each connection with cfg.To: end of
// file and resets pass in both directions, and who reads slowly slows the sender
// down. It goes on until the Forwarder or the stack is closed, or ctx is done.
// Whether From can be listened on is found out at once; it is then held, but refuses
// until To answers.
func (s *Stack) Forward(ctx context.Context, cfg ForwardConfig) (*Forwarder, error) {
	to := cfg.To
	if !to.IsValid() || to.Port() == 0 || to.Addr().Is4In6() || to.Addr().Zone() != "" {
		return nil, fmt.Errorf("forward %s: to %s: %w: specify the server's address and port, such as 10.2.0.10:1883", cfg.From, to, ErrAddress)
	}
	if !cfg.Source.IsValid() {
		cfg.Source = s.first[familyIndex(to.Addr())]
	}
	if !s.isSource(cfg.Source, to) {
		return nil, fmt.Errorf("forward %s: to %s: from %s: %w: the stack needs an address of the same family to connect from", cfg.From, to, cfg.Source, ErrAddress)
	}
	cfg.DialTimeout, cfg.Connections = positiveOr(cfg.DialTimeout, dialTimeout), positiveOr(cfg.Connections, defaultConnections)
	if cfg.Dial == nil {
		cfg.Dial = s.Dial
	}
	l, err := cfg.listener(ctx)
	if err != nil {
		return nil, fmt.Errorf("forward %s: %w", cfg.From, err)
	}
	f := &Forwarder{cfg: cfg, stack: s, listener: l, slots: make(chan struct{}, cfg.Connections), retry: make(chan struct{}, 1)}
	f.group.Counters, f.group.Memory = &s.forwards, s.memory
	ctx, f.cancel = context.WithCancel(ctx)
	if err := s.register(f); err != nil {
		f.cancel()
		l.Close()
		return nil, fmt.Errorf("forward %s: %w", cfg.From, err)
	}
	f.running.Go(func() { f.run(ctx) })
	context.AfterFunc(ctx, func() { f.Close() })
	return f, nil
}

// isSource reports whether the stack can connect with to from source.
func (s *Stack) isSource(source netip.Addr, to netip.AddrPort) bool {
	return s.ip.Owns(source) && source.Is4() == to.Addr().Is4()
}

// Retry lets the Forwarders whose server did not answer ask again at once: what
// was in the way may be gone.
func (s *Stack) Retry() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.open {
		if f, ok := c.(*Forwarder); ok {
			select {
			case f.retry <- struct{}{}:
			default:
			}
		}
	}
}

// Addr returns where the Forwarder listens, or will.
func (f *Forwarder) Addr() net.Addr { return f.listener.Addr() }

// run lets clients in while the server answers, until ctx is done.
func (f *Forwarder) run(ctx context.Context) {
	for f.awaitServer(ctx) {
		generation, err := f.listener.Resume(ctx)
		if err == nil {
			f.changed(nil)
			err = f.accept(ctx, generation)
		}
		if ctx.Err() != nil {
			return
		}
		f.changed(err)
		select { // the server was there a moment ago
		case <-time.After(firstProbe):
		case <-ctx.Done():
		}
	}
}

// await returns true once the server answers, and false when ctx is done.
func (f *Forwarder) awaitServer(ctx context.Context) bool {
	for pause := firstProbe; ; pause = min(2*pause, lastProbe) {
		far, err := f.dial(ctx, f.cfg.Source)
		if err == nil {
			far.Close()
			return ctx.Err() == nil
		}
		select {
		case <-time.After(pause):
		case <-f.retry:
			pause = firstProbe / 2
		case <-ctx.Done():
			return false
		}
	}
}

func (f *Forwarder) changed(err error) {
	if f.cfg.Changed != nil {
		f.cfg.Changed(err)
	}
}

// dial connects with the server.
func (f *Forwarder) dial(ctx context.Context, source netip.Addr) (Stream, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, f.cfg.DialTimeout, system.ETIMEDOUT)
	defer cancel()
	return f.cfg.Dial(ctx, netip.AddrPortFrom(source, 0), f.cfg.To)
}

// accept serves clients until the server does not answer one of them, and returns
// what was said to that one instead.
func (f *Forwarder) accept(ctx context.Context, generation int) error {
	for {
		select {
		case f.slots <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		c, err := f.listener.Accept()
		if err != nil {
			<-f.slots
			if errors.Is(err, relay.ErrPaused) {
				return err
			}
			select { // EMFILE and the like pass
			case <-time.After(acceptPause):
			case <-ctx.Done():
				return ctx.Err()
			}
			continue
		}
		f.running.Go(func() {
			f.connect(ctx, c, generation)
			<-f.slots
		})
	}
}

// connect serves one connection, taken in the given generation of the door.
func (f *Forwarder) connect(ctx context.Context, c net.Conn, generation int) {
	socket := relay.NewSocket(c)
	source := f.cfg.Source
	if f.cfg.SourceOf != nil {
		if own := f.cfg.SourceOf(c.RemoteAddr()); own.IsValid() {
			source = own
		}
	}
	if !f.stack.isSource(source, f.cfg.To) { // no fault of the server: the door stays open
		f.stack.forwards.Failed.Add(1)
		socket.Reset()
		return
	}
	far, err := f.dial(ctx, source)
	if errors.Is(err, budget.ErrFull) { // nor is this
		f.stack.forwards.Refused.Add(1)
		socket.Reset()
		return
	}
	if err != nil {
		if errors.Is(err, system.ECONNREFUSED) {
			f.stack.forwards.Refused.Add(1)
		} else {
			f.stack.forwards.Failed.Add(1)
		}
		f.listener.Pause(generation, err)
		socket.Reset()
		return
	}
	if f.cfg.ProxyProtocol { // A new connection always has room for the header.
		if header, err := f.proxyHeader(c.RemoteAddr(), source); err != nil || far.Send(header) != nil {
			far.Reset() // splice passes the reset on to the client.
		}
	}
	f.group.Splice(socket, relay.StreamEnd{Stream: far})
}

// proxyHeader returns the PROXY header that identifies a client to the server.
func (f *Forwarder) proxyHeader(remote net.Addr, source netip.Addr) ([]byte, error) {
	client, to := netip.AddrPortFrom(source, 0), f.cfg.To
	if tcp, ok := remote.(*net.TCPAddr); ok {
		client = netip.AddrPortFrom(tcp.AddrPort().Addr().Unmap(), tcp.AddrPort().Port())
	}
	return relay.TCPProxyHeader(client, to).Format()
}

// Close stops listening, resets the connections and waits for them. The resets
// of the stack's side go out by its Read, so somebody has to be reading.
func (f *Forwarder) Close() error {
	f.cancel()
	f.listener.Close()
	f.group.Close()
	f.running.Wait()
	f.stack.unregister(f)
	return nil
}

var _ io.Closer = (*Forwarder)(nil)
