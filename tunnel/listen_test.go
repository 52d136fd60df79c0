package tunnel

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go"
)

func TestFamiliarAddresses(t *testing.T) {
	p := newPair(t, nil, func(_, b *Config) {
		b.Peers = append(b.Peers, PeerConfig{Name: "never called", Fingerprints: []Fingerprint{{1}}, Endpoint: "[2001:db8::1]:9"})
	})
	is := func(a string) bool { return p.b.newCaller(&net.TCPAddr{IP: net.ParseIP(a)}, true).share == familiar }
	eventually(t, "the /64 of an endpoint", func() bool { return is("2001:db8::ffff:0:0:2") })
	if is("127.0.0.1") || is("2001:db8:0:1::1") {
		t.Error("familiar for no reason")
	}
	p.lanes(t, ClassMessages)
	for i := range maxAddresses + 1 {
		if is("127.0.0.1") != (i < maxAddresses) || is("127.0.0.0") {
			t.Errorf("after %d other addresses", i)
		}
		p.toA.authenticatedAt.add(netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}))
	}
}

func TestTokens(t *testing.T) {
	p := newPair(t, nil, nil)
	r, good := p.b.roster.Load(), newToken(p.ka.Fingerprint())
	if r.bearer([]string{alpn, good}) != p.toA || good == newToken(p.ka.Fingerprint()) {
		t.Errorf("token %s", good)
	}
	for _, bad := range []string{"", "h2", good[2:], good + "00", good[16:] + good[:16], newToken(p.kb.Fingerprint())} {
		if r.bearer([]string{alpn, bad}) != nil {
			t.Errorf("%q is taken", bad)
		}
	}
	p.lanes(t, ClassMessages)
	eventually(t, "a token of QUIC's", func() bool { return p.toB.addressTokens.Pop("127.0.0.1") != nil })
}

// shake makes a handshake and returns how it, or else the connection, has ended.
func shake(ctx context.Context, c Carrier, to string, conf *tls.Config) error {
	if c == QUIC {
		conn, err := quic.DialAddr(ctx, to, conf, nil)
		if err == nil {
			defer conn.CloseWithError(0, "")
			_, err = conn.AcceptStream(ctx)
		}
		return err
	}
	conn, err := (&tls.Dialer{Config: conf}).DialContext(ctx, "tcp", to)
	if err == nil {
		defer conn.Close()
		_, err = conn.Read(make([]byte, 1))
	}
	return err
}

// Handshakes that stop half way take all places of the peer's own address, again and
// again. The peer's, which is half done, is not among those that give way.
func TestTokenKeepsItsPlace(t *testing.T) {
	for _, c := range DefaultCarriers {
		p := newPair(t, []Carrier{c}, nil)
		table := map[Carrier]*halfOpen{QUIC: p.b.halfQUIC, TLS: p.b.halfTCP}[c]
		table.mu.Lock()
		table.limits.unproven, table.limits.perSource = 0, 2
		table.mu.Unlock()
		goOn := make(chan struct{})
		begin := func(conf *tls.Config) {
			reached := make(chan error, 2)
			conf.VerifyConnection = func(tls.ConnectionState) error {
				reached <- nil
				<-goOn
				return nil
			}
			go func() { reached <- shake(t.Context(), c, p.cfgB.Listen, conf) }()
			if err := <-reached; err != nil {
				t.Error(err)
			}
		}
		conf, _ := p.toB.dialTLS()
		begin(conf)
		for range 20 {
			begin(stranger(t, newKey(t), alpn))
		}
		close(goOn)
		eventually(t, "the end of all", func() bool { return table.snapshot().HalfOpen == 0 })
		if s := table.snapshot(); s.Accepted != 1 || s.Evicted < 10 || s.Evicted+s.Refused+s.Unfinished != 20 {
			t.Errorf("%v: %+v", c, s)
		}
	}
}

func TestBusyCarrierIsNotWaitedFor(t *testing.T) {
	p := newPair(t, nil, func(a, _ *Config) { a.FallbackDelay = time.Hour })
	for _, proven := range []bool{false, true} {
		for range sourceOverhang * defaultHalfOpen.perSource {
			p.b.halfQUIC.enter(p.b.newCaller(p.b.Addr(), proven))
		}
	}
	if a, _ := p.lanes(t, ClassMessages); a.Carrier() != TLS {
		t.Errorf("over %v", a.Carrier())
	}
}

func TestNothingTellsWhatThisIs(t *testing.T) {
	p := newPair(t, nil, nil)
	for _, c := range DefaultCarriers {
		for _, offered := range [][]string{nil, {"h3"}, {"h2", "http/1.1"}} {
			err := shake(t.Context(), c, p.cfgB.Listen, &tls.Config{
				NextProtos: offered, InsecureSkipVerify: true,
				VerifyConnection: func(tls.ConnectionState) error { return errors.New("a certificate is shown") },
			})
			closed, overQUIC := errors.AsType[*quic.TransportError](err)
			alert, overTCP := errors.AsType[*net.OpError](err)
			if bare := overQUIC && closed.Remote && closed.ErrorMessage == "" || overTCP && alert.Op == "remote error"; !bare {
				t.Errorf("%v, %q: %v", c, offered, err)
			}
		}
		if s := p.b.Calls()[c.String()]; s.Refused != 3 {
			t.Errorf("%v: %+v", c, s)
		}
	}
	if bytes.Contains(p.b.roster.Load().cert.Certificate[0], []byte("sheaf")) {
		t.Error("the certificate has a name")
	}
	for _, p := range []*pair{p, newPair(t, []Carrier{Plain}, nil)} {
		conn, err := net.Dial("tcp", p.cfgB.Listen)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		conn.Write(slices.Repeat([]byte("GET / HTTP/1.1\r\n\r\n"), 4))
		if said, _ := io.ReadAll(conn); len(said) > 0 {
			t.Errorf("%v says %q", p.cfgB.Carriers, said)
		}
	}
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
		tun.tcpLn = ln
		tun.halfTCP.enter(callerFrom(strange, 0))
		tun.halfTCP.enter(callerFrom(token, 0))
		tun.wg.Go(tun.acceptTCP)
		time.Sleep(10 * time.Second)
		if n, s := ln.tries.Load(), tun.halfTCP.snapshot(); n < 40 || n > 60 || s.Evicted != 1 || s.HalfOpen != 1 {
			t.Errorf("%d tries in 10 s; %+v", n, s)
		}
	})
}
