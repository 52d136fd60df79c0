//go:build !slim

package netstack

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/internal/base/system"
	"sheaf/netstack/internal/nettest"
)

// A pathState says what becomes of a connection from a Forwarder.
type pathState int

const (
	pathWorks pathState = iota
	pathRejects
	pathDrops
	serverRefuses
)

// A forwardRig runs a Forwarder and an echo server under testing/synctest. The test decides on the path between them.
type forwardRig struct {
	clients, brokers *Stack
	forwarder        *Forwarder
	path             atomic.Value // path holds a pathState.
	arrivals         chan net.Conn
	received         atomic.Int64 // received counts the bytes that the server has read.
}

// A pipeListener accepts the pipes that a test sends to it.
type pipeListener struct {
	arrivals chan net.Conn
	closed   chan struct{}
	closing  sync.Once
}

func (l *pipeListener) Addr() net.Addr { return namedAddr("pipe") }

func (l *pipeListener) Close() error {
	l.closing.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.arrivals:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// newForwardRig returns once the Forwarder listens.
func newForwardRig(t *testing.T, cfg ForwardConfig) *forwardRig {
	r := &forwardRig{arrivals: make(chan net.Conn)}
	r.path.Store(pathWorks)
	r.clients = newTestStack(t, StackConfig{Addresses: nettest.Prefixes("10.99.0.1/24")})
	r.brokers = newTestStack(t, StackConfig{Addresses: nettest.Prefixes("10.99.0.2/24")})
	go pump(r.clients, forwardPath{r.brokers, r})
	go pump(r.brokers, r.clients)
	if _, err := r.brokers.Terminate(TerminateConfig{Prefixes: nettest.Prefixes("10.2.0.0/24"), Dial: r.dialServer}); err != nil {
		t.Fatal(err)
	}
	cfg.To = netip.AddrPortFrom(nettest.Server4, 1883)
	cfg.Listen = func(context.Context) (net.Listener, error) {
		return &pipeListener{arrivals: r.arrivals, closed: make(chan struct{})}, nil
	}
	r.forwarder, _ = forward(t, r.clients, cfg)
	r.sleep(time.Second)
	return r
}

func (r *forwardRig) dialServer(context.Context, string, netip.AddrPort) (net.Conn, error) {
	if r.path.Load() == serverRefuses {
		return nil, system.ECONNREFUSED
	}
	near, far := net.Pipe()
	go io.Copy(far, io.TeeReader(far, byteCounter{&r.received}))
	return near, nil
}

type byteCounter struct{ n *atomic.Int64 }

func (c byteCounter) Write(b []byte) (int, error) {
	c.n.Add(int64(len(b)))
	return len(b), nil
}

// A forwardPath is the brokers' stack behind the rig's path.
type forwardPath struct {
	*Stack
	rig *forwardRig
}

func (p forwardPath) Write(packets [][]byte) error {
	switch p.rig.path.Load() {
	case pathDrops:
	case pathRejects:
		for _, packet := range packets {
			p.rig.clients.Input([][]byte{AppendUnreachable(nil, packet, NoRoute, nettest.Server4)})
		}
	default:
		return p.Stack.Write(packets)
	}
	return nil
}

// sleep advances virtual time in steps of a quarter second, after each of which the stacks exchange their segments.
func (r *forwardRig) sleep(d time.Duration) {
	const step, exchanges = 250 * time.Millisecond, 8
	for ; d > 0; d -= step {
		r.settle(min(d, step))
		for range exchanges {
			r.settle(0)
		}
	}
}

func (r *forwardRig) settle(d time.Duration) {
	defer r.clients.ip.PauseTCP()()
	defer r.brokers.ip.PauseTCP()()
	synctest.Sleep(d)
}

// A clientState is what a client has got in return for its first byte.
type clientState string

const (
	clientRefused  clientState = "refused"
	clientWaiting  clientState = "waiting"
	clientAnswered clientState = "answered"
	clientReset    clientState = "reset"
)

// connect starts a client, and returns a function that reports its state.
func (r *forwardRig) connect() func() clientState {
	var state atomic.Value
	near, far := net.Pipe()
	select {
	case r.arrivals <- far:
		state.Store(clientWaiting)
	default:
		return func() clientState { return clientRefused }
	}
	go near.Write([]byte{1})
	go func() {
		if _, err := near.Read(make([]byte, 1)); err != nil {
			state.Store(clientReset)
			return
		}
		state.Store(clientAnswered)
	}()
	r.settle(0)
	return func() clientState { return state.Load().(clientState) }
}

func wantClient(t *testing.T, when string, got, want clientState) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: the client is %s, want %s", when, got, want)
	}
}

// The client that discovers an outage waits for its end, even if it has the last slot. Later clients are refused.
func TestAcceptedClientOutlastsAnOutage(t *testing.T) {
	for name, test := range map[string]struct {
		path        pathState
		connections int
	}{
		"rejected": {path: pathRejects}, "dropped": {path: pathDrops}, "rejected in the last slot": {pathRejects, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newForwardRig(t, ForwardConfig{Connections: test.connections})
				r.path.Store(test.path)
				first := r.connect()
				r.sleep(time.Minute)
				wantClient(t, "during the outage", first(), clientWaiting)
				wantClient(t, "after the first client", r.connect()(), clientRefused)
				r.path.Store(pathWorks)
				r.sleep(dialTimeout + lastProbe)
				wantClient(t, "after the outage", first(), clientAnswered)
				if got := r.clients.Stats().Forward; got != (EndStats{Active: 1, Opened: 1}) {
					t.Errorf("counted %+v", got)
				}
			})
		})
	}
}

func TestAcceptedClientWaitsForALimitedTime(t *testing.T) {
	for _, timeout := range []time.Duration{0, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			r := newForwardRig(t, ForwardConfig{DialTimeout: timeout})
			r.path.Store(pathRejects)
			client := r.connect()
			r.sleep(cmp.Or(timeout, 3*time.Minute) - time.Millisecond)
			wantClient(t, "before the limit", client(), clientWaiting)
			r.sleep(time.Millisecond)
			wantClient(t, "at the limit", client(), clientReset)
			if got := r.clients.Stats().Forward; got != (EndStats{Failed: 1}) {
				t.Errorf("counted %+v", got)
			}
		})
	}
}

// A client whose own connections fail while the probes succeed must not keep pausing the listener.
func TestAcceptedClientGetsTwoAttempts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newForwardRig(t, ForwardConfig{Probe: func(context.Context, netip.Addr, netip.AddrPort) error { return nil }})
		r.path.Store(pathRejects)
		client := r.connect()
		r.sleep(time.Second)
		wantClient(t, "after the second attempt", client(), clientReset)
		r.path.Store(pathWorks)
		other := r.connect()
		r.sleep(time.Second)
		wantClient(t, "afterwards", other(), clientAnswered)
	})
}

func TestAcceptedClientDoesNotWaitForAServerThatRefuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newForwardRig(t, ForwardConfig{})
		r.path.Store(serverRefuses)
		client := r.connect()
		r.sleep(time.Second)
		wantClient(t, "after the refusal", client(), clientReset)
	})
}

func TestCloseResetsAWaitingClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reason atomic.Value
		r := newForwardRig(t, ForwardConfig{Discarded: func(_ net.Addr, why error) { reason.Store(why) }})
		r.path.Store(pathRejects)
		client := r.connect()
		r.sleep(time.Second)
		wantClient(t, "before Close", client(), clientWaiting)
		go r.forwarder.Close()
		r.sleep(time.Millisecond)
		wantClient(t, "after Close", client(), clientReset)
		if got := reason.Load(); got != errStopped {
			t.Errorf("the client was discarded for %v", got)
		}
	})
}
