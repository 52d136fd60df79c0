package split

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sheaf/engine/split/conncore"
	"sheaf/internal/base/system"
	"sheaf/internal/base/tcpsegment"
	"sheaf/netstack"
	"sheaf/parsers/ip"
)

// An answer is what a client's SYN gets.
type answer struct {
	conn *conn
	err  error
	took time.Duration
}

// syn starts a client's attempt to connect.
func (l *link) syn(client netip.AddrPort) <-chan answer {
	result, began := make(chan answer, 1), l.now()
	go func() {
		c, err := l.site.clients.consult(context.Background(), request{client: client, server: broker})
		result <- answer{c, err, l.now() - began}
	}()
	return result
}

// trusts reports whether the site would answer a SYN at once.
func (l *link) trusts() bool {
	synctest.Wait()
	l.site.mu.Lock()
	defer l.site.mu.Unlock()
	return l.site.clients.trusts(l.now(), broker)
}

func TestClientSeesWhatItsServerDid(t *testing.T) {
	for cause, want := range map[error]error{
		nil:                      nil,
		system.ECONNREFUSED:      system.ECONNREFUSED,
		system.EHOSTUNREACH:      system.EHOSTUNREACH,
		context.DeadlineExceeded: netstack.ErrNoAnswer,
		netstack.ErrFull:         netstack.ErrNoAnswer,
	} {
		bubble(t, func(t *testing.T, l *link) {
			l.hub.dialsSlowly = true
			result := l.syn(l.nextClient())
			server := <-l.hub.accepted
			if cause == nil {
				server.connected()
			} else {
				server.fail(cause)
			}
			a := <-result
			if !errors.Is(a.err, want) || (a.conn != nil) != (want == nil) || a.took > 2*(delay+burst) {
				t.Errorf("after %v: %+v", cause, a)
			}
			if l.trusts() != (cause == nil) {
				t.Errorf("after %v, the server is trusted: %v", cause, l.trusts())
			}
		})
	}
}

// A goneClient is the SYN of a client that does not complete its handshake.
type goneClient netip.AddrPort

func (goneClient) WhileWanted(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(ctx)
}

func (c goneClient) Addrs() (client, server netip.AddrPort) { return netip.AddrPort(c), broker }
func (goneClient) Accept() (netstack.Stream, error)         { return nil, system.ECONNRESET }
func (goneClient) Refuse(error)                             {}

func TestServerIsReleasedIfTheClientHasGivenUp(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.site.proxy.Serve(goneClient(l.nextClient()))
		server := l.newHost(<-l.hub.accepted, false)
		time.Sleep(sec)
		server.want("", net.ErrClosed)
		if s := l.site.Status(); s.Connections != 0 || s.Reserved != 0 {
			t.Errorf("the site is left with %+v", s)
		}
	})
}

func TestServerLosesItsTrust(t *testing.T) {
	for name, test := range map[string]struct {
		event func(l *link, client, server *host)
		want  bool
	}{
		"nothing happens":  {func(*link, *host, *host) {}, true},
		"the link is idle": {func(*link, *host, *host) { time.Sleep(40 * sec) }, true},
		"the client leaves": {func(_ *link, client, server *host) {
			client.send(disconnect)
			server.hangUp()
		}, true},
		"the client is taken over": {func(l *link, _, server *host) {
			l.connect(connect)
			server.hangUp()
		}, true},
		"the broker closes": {func(_ *link, _, server *host) { server.hangUp() }, false},
		"the broker resets": {func(_ *link, _, server *host) { server.Reset() }, false},
		"the epoch ends":    {func(l *link, _, _ *host) { l.down() }, false},
		"the peer has not been heard for long": {func(_ *link, client, server *host) {
			client.hangUp()
			time.Sleep(sec)
			server.hangUp()
			time.Sleep(sec)
			client.hangUp()
			time.Sleep(trustTime)
		}, false},
		"a connection is not answered": {func(l *link, _, _ *host) {
			l.hub.dialsSlowly = true
			l.open().send("hello")
		}, false},
		"a connection is refused": {func(l *link, _, _ *host) {
			l.hub.dialsSlowly = true
			l.open()
			(<-l.hub.accepted).fail(system.ECONNREFUSED)
		}, false},
	} {
		bubble(t, func(t *testing.T, l *link) {
			client, server := l.connect(connect)
			test.event(l, client, server)
			time.Sleep(sec)
			if l.trusts() != test.want {
				t.Errorf("%s: the server is trusted: %v", name, !test.want)
			}
		})
	}
}

func TestOutageLeavesFewAttemptsBehind(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.down()
		for range conncore.MaxAsking {
			l.syn(l.nextClient())
		}
		synctest.Wait()
		if a := <-l.syn(l.nextClient()); !errors.Is(a.err, netstack.ErrNoAnswer) || a.took != queueTimeout {
			t.Errorf("past the bound: %+v", a)
		}
		queued := l.syn(l.nextClient())
		time.Sleep(sec)
		l.up()
		if a := <-queued; a.err != nil || a.conn != nil || len(l.hub.accepted) != conncore.MaxAsking {
			t.Errorf("%+v, and the hub has %d connections", a, len(l.hub.accepted))
		}
	})
}

func TestAttemptThatTimesOutNeverCrosses(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		l.down()
		if a := <-l.syn(l.nextClient()); !errors.Is(a.err, netstack.ErrNoAnswer) || a.took != askTimeout {
			t.Errorf("the SYN's answer is %+v, want ErrNoAnswer after %v", a, askTimeout)
		}
		l.up()
		time.Sleep(sec)
		if len(l.hub.accepted) != 0 || l.site.Status().Reserved != 0 {
			t.Errorf("the hub has %d connections; site %+v", len(l.hub.accepted), l.site.Status())
		}
	})
}

func TestReusedPortWaitsOneRoundTrip(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		client, server := l.connect(connect)
		client.send(publish0 + disconnect)
		client.hangUp()
		client.Close()
		if a := <-l.syn(client.stream.Key().Local); a.err != nil || a.took != 2*delay {
			t.Errorf("the SYN's answer is %+v, want an acceptance after %v", a, 2*delay)
		}
		server.want(publish0+disconnect, io.EOF)
	})
}

// failServer makes all of the hub's connections fail, and returns their counter.
func (l *link) failServer() *atomic.Int64 {
	attempts := new(atomic.Int64)
	l.hub.proxy.connect = func(c *conn, _, _ netip.AddrPort) {
		attempts.Add(1)
		c.fail(system.ECONNREFUSED)
	}
	return attempts
}

func TestFailedServerSeesOnlyTheClientsAttempts(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		const retries = 100
		attempts := l.failServer()
		for range retries {
			if a := <-l.syn(l.nextClient()); !errors.Is(a.err, system.ECONNREFUSED) {
				t.Fatalf("got %+v", a)
			}
			time.Sleep(sec)
			if reserved := l.site.Status().Reserved; reserved != 0 {
				t.Fatalf("the site has a stream of its own, with %d bytes", reserved)
			}
		}
		time.Sleep(time.Hour)
		if n := attempts.Load(); n != retries {
			t.Errorf("the server saw %d attempts, and the client made %d", n, retries)
		}
	})
}

func TestStreamFromPortZeroIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		attempts := l.failServer()
		a := <-l.syn(netip.AddrPortFrom(l.nextClient().Addr(), 0))
		time.Sleep(time.Hour)
		if !errors.Is(a.err, system.ECONNREFUSED) || attempts.Load() != 0 || l.hub.Status().Reserved != 0 {
			t.Errorf("the site got %+v, the server saw %d attempts, and the hub has %+v", a, attempts.Load(), l.hub.Status())
		}
	})
}

// Split mode is turned off while the client's first SYN waits for the server.
func TestRepeatOfAPendingSYNDoesNotCross(t *testing.T) {
	bubble(t, func(t *testing.T, l *link) {
		x, client := l.site.proxy, l.nextClient()
		repeat := func() Verdict {
			synctest.Wait()
			var h ip.Header
			if err := h.Parse(tcpsegment.AppendSYN(nil, client, broker, false)); err != nil {
				t.Fatal(err)
			}
			return x.Divert(l.now(), &h, l.site.Peer)
		}
		l.hub.dialsSlowly = true
		go x.Serve(goneClient(client))
		server := <-l.hub.accepted
		x.enabled.Store(false)
		pending := repeat()
		server.fail(context.DeadlineExceeded)
		time.Sleep(sec)
		if afterwards := repeat(); pending != Wait || afterwards != Pass {
			t.Errorf("the verdicts are %v and then %v", pending, afterwards)
		}
	})
}
