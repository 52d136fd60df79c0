package tunnel

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"

	"sheaf/internal/testbed/memnet"
	"sheaf/tunnel/internal/admission"
)

// tryHandshake connects and returns the error that ends the handshake or the
// connection.
func tryHandshake(ctx context.Context, n *memnet.Network, c Carrier, to string, conf *tls.Config) error {
	if c == QUIC {
		conn, err := connectQUIC(ctx, n, to, conf, nil)
		if err == nil {
			defer conn.CloseWithError(0, "")
			_, err = conn.AcceptStream(ctx)
		}
		return err
	}
	conn, err := connectTLS(ctx, n, to, conf)
	if err == nil {
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
	}
	return err
}

// Stalled handshakes repeatedly fill all slots for the peer's address. The
// peer's own unfinished handshake has a token, so it is not evicted.
func TestHandshakeWithTokenIsNotEvicted(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		for _, c := range DefaultCarriers {
			defaults := admission.DefaultLimits
			admission.DefaultLimits.Unproven, admission.DefaultLimits.PerSource = 0, 2
			p := newPair(t, n, []Carrier{c}, nil)
			admission.DefaultLimits = defaults
			table := p.b.handshakes[c]
			goOn := make(chan struct{})
			begin := func(conf *tls.Config) {
				reached := make(chan error, 2)
				conf.VerifyConnection = func(tls.ConnectionState) error {
					reached <- nil
					<-goOn
					return nil
				}
				go func() { reached <- tryHandshake(t.Context(), n, c, p.cfgB.Listen, conf) }()
				if err := <-reached; err != nil {
					t.Error(err)
				}
			}
			begin(p.toB.dialer.tlsConfig(new(keys)))
			for range 20 {
				begin(fakePeerTLS(t, newKey(t), alpn))
			}
			close(goOn)
			eventually(t, "the end of all", func() bool { return table.Stats().HalfOpen == 0 })
			if s := table.Stats(); s.Accepted != 1 || s.Evicted < 10 || s.Evicted+s.Refused+s.Unfinished != 20 {
				t.Errorf("%v: the table has %+v, want one handshake accepted, and 20 evicted, refused or unfinished, of which at least 10 evicted", c, s)
			}
		}
	})
}

func TestBusyTransportIsNotWaitedFor(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, nil, func(a, _ *Config) { a.FallbackDelay = time.Hour })
		for _, proven := range []bool{false, true} {
			for p.b.handshakes[QUIC].Enter(p.b.newIncoming(QUIC, p.b.Addr(), proven).entry) == nil {
			}
		}
		if a, _ := p.lanes(t, ClassMessages); a.Carrier() != TLS {
			t.Errorf("over %v", a.Carrier())
		}
	})
}

func TestListenerDoesNotIdentifyItself(t *testing.T) {
	inMemory(t, func(t *testing.T, n *memnet.Network) {
		p := newPair(t, n, nil, nil)
		for _, c := range DefaultCarriers {
			for _, offered := range [][]string{nil, {"h3"}, {"h2", "http/1.1"}} {
				err := tryHandshake(t.Context(), n, c, p.cfgB.Listen, &tls.Config{
					NextProtos: offered, InsecureSkipVerify: true,
					VerifyConnection: func(tls.ConnectionState) error { return errors.New("a certificate is shown") },
				})
				closed, overQUIC := errors.AsType[*quic.TransportError](err)
				alert, overTCP := errors.AsType[*net.OpError](err)
				if bare := overQUIC && closed.Remote && closed.ErrorMessage == "" || overTCP && alert.Op == "remote error"; !bare {
					t.Errorf("%v, offering %q: the handshake ends with %v, want a bare refusal by the listener", c, offered, err)
				}
			}
			if s := p.b.Calls()[c.String()]; s.Refused != 3 {
				t.Errorf("%v: the listener's counters are %+v, want 3 refused", c, s)
			}
		}
		for _, p := range []*pair{p, newPair(t, n, []Carrier{Plain}, nil)} {
			conn, err := n.Dial("tcp", p.cfgB.Listen)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			conn.Write(slices.Repeat([]byte("GET / HTTP/1.1\r\n\r\n"), 4))
			if said, _ := io.ReadAll(conn); len(said) > 0 {
				t.Errorf("%v says %q", p.cfgB.Carriers, said)
			}
		}
	})
}

// A starved listener is out of descriptors.
type starved struct {
	TCPListener
	tries atomic.Int32
}

func (s *starved) AcceptTCP() (TCPConn, error) {
	if s.tries.Add(1) > 1000 {
		return nil, net.ErrClosed
	}
	return nil, syscall.EMFILE
}

func (*starved) Close() error { return nil }

func TestAcceptWithoutDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tun, ln := newTunnel(t, Config{Key: newKey(t), Logger: slog.New(slog.DiscardHandler)}), &starved{}
		tun.tcp = ln
		for _, peer := range []string{"", "a"} {
			in := tun.newIncoming(TLS, &net.TCPAddr{IP: net.IPv6loopback}, true)
			in.table.OnEvict(in.entry, func() {})
			in.table.Enter(in.entry)
			in.table.Hello(in.entry, peer)
		}
		tun.wg.Go(tun.acceptTCP)
		time.Sleep(10 * time.Second)
		if n, s := ln.tries.Load(), tun.handshakes[TLS].Stats(); n < 40 || n > 60 || s.Evicted != 1 || s.HalfOpen != 1 {
			t.Errorf("%d tries in 10 s; %+v", n, s)
		}
	})
}
