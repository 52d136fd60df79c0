//go:build !slim

package netstack

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pires/go-proxyproto"
	"github.com/pires/go-proxyproto/tlvparse"
	"golang.org/x/sys/unix"
	"gvisor.dev/gvisor/pkg/tcpip/header"

	"sheaf/internal/testbed/bubble"
	"sheaf/internal/testbed/certtest"
	"sheaf/netstack/internal/nettest"
)

// A terminationTest is a TLSFront with clients and an unencrypted backend on loopback.
type terminationTest struct {
	host      testHost
	tlsServer *TLSFront
	brokers   *Stack
	ca        *certtest.CA
	addr      string     // Clients connect to addr.
	failed    chan error // failed receives the errors of handshakes.

	server atomic.Pointer[tls.Config]
}

// newTermination starts a terminationTest. change, if not nil, may adjust the settings first.
func (h testHost) newTermination(t *testing.T, handle func(tcpConn), change func(*tls.Config, *TLSFrontConfig, *TerminateConfig)) *terminationTest {
	t.Helper()
	clients, brokers := backToBack(t, StackConfig{})
	ft := &terminationTest{host: h, brokers: brokers, ca: certtest.NewCA(t, "an authority"), failed: make(chan error, 100)}
	server := &tls.Config{Certificates: []tls.Certificate{ft.ca.Issue(t, certtest.Leaf{Name: "broker", Hosts: []string{"broker.test"}})}}
	ft.server.Store(server)
	at := netip.AddrPortFrom(nettest.Server4, 1883)
	cfg := TLSFrontConfig{
		Config: ft.server.Load,
		To:     h.serve(t, handle),
		Failed: func(_ netip.AddrPort, err error) { ft.failed <- err },
	}
	terminate := TerminateConfig{Prefixes: []netip.Prefix{netip.PrefixFrom(nettest.Server4, 32)}, Dial: h.dialServer}
	if change != nil {
		change(server, &cfg, &terminate)
	}
	ft.tlsServer = NewTLSFront(cfg)
	terminate.TLS = map[netip.AddrPort]*TLSFront{at: ft.tlsServer}
	if _, err := brokers.Terminate(terminate); err != nil {
		t.Fatal(err)
	}
	f, changed := forward(t, clients, h.forwardTo(at))
	next(t, changed, nil)
	<-ft.failed // This was the forwarder's probe.
	ft.addr = f.Addr().String()
	return ft
}

// client returns the TLS settings for a client.
func (ft *terminationTest) client() *tls.Config {
	return &tls.Config{ServerName: "broker.test", RootCAs: ft.ca.Pool()}
}

// dial connects, without a handshake yet.
func (ft *terminationTest) dial(t *testing.T, cfg *tls.Config) (*tls.Conn, tcpConn) {
	t.Helper()
	raw := ft.host.dial(t, ft.addr)
	return tls.Client(raw, cfg), raw
}

// echoOnce sends a word and half-closes, and expects the word followed by end of file.
func echoOnce(t *testing.T, c *tls.Conn, word string) {
	t.Helper()
	if _, err := io.WriteString(c, word); err != nil {
		t.Fatal(err)
	}
	if err := c.CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(c); err != nil || string(got) != word {
		t.Fatalf("%d bytes came back of %d, %v", len(got), len(word), err)
	}
}

// Every supported version and suite carries data. One connection carries more than the buffers hold.
func TestTLSFrontCarries(t *testing.T) {
	for _, key := range []string{"ECDSA", "RSA"} {
		t.Run(key, func(t *testing.T) {
			var log bytes.Buffer
			ft := kernel.newTermination(t, echo, func(server *tls.Config, _ *TLSFrontConfig, _ *TerminateConfig) { server.KeyLogWriter = &log })
			if key == "RSA" {
				rsaKey, err := rsa.GenerateKey(rand.Reader, 2048)
				if err != nil {
					t.Fatal(err)
				}
				server := ft.server.Load().Clone()
				server.Certificates = []tls.Certificate{ft.ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}, Key: rsaKey})}
				ft.server.Store(server)
			}
			opened := uint64(0)
			try := func(size int64, change func(*tls.Config)) {
				t.Helper()
				cfg := ft.client()
				change(cfg)
				c, _ := ft.dial(t, cfg)
				go func() {
					_, _ = c.Write(make([]byte, size))
					_ = c.CloseWrite()
				}()
				if n, err := io.Copy(io.Discard, c); n != size || err != nil {
					t.Errorf("%s: %d bytes came back, %v", tls.CipherSuiteName(c.ConnectionState().CipherSuite), n, err)
				}
				opened++
			}
			try(3<<20, func(*tls.Config) {})
			for _, suite := range tls.CipherSuites() {
				if strings.Contains(suite.Name, "ECDHE_"+key+"_") && !strings.Contains(suite.Name, "CBC") {
					try(100_000, func(cfg *tls.Config) { cfg.MaxVersion, cfg.CipherSuites = tls.VersionTLS12, []uint16{suite.ID} })
				}
			}
			waitFor(t, "all to end", func() bool { return ft.tlsServer.Stats().Active == 0 })
			if s := ft.tlsServer.Stats(); s.Opened != opened || opened != 4 || s.Failed != 1 {
				t.Errorf("%d connections, %+v", opened, s)
			}
			if n := strings.Count(log.String(), "CLIENT_RANDOM "); n != 3 || strings.Count(log.String(), "SERVER_TRAFFIC_SECRET_0 ") != 1 {
				t.Errorf("key log has %d lines of TLS 1.2", n)
			}
		})
	}
}

// A returning client resumes its session.
func TestTLSFrontResumes(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		t.Run(tls.VersionName(version), func(t *testing.T) {
			ft := kernel.newTermination(t, echo, nil)
			cfg := ft.client()
			cfg.MinVersion, cfg.MaxVersion = version, version
			cfg.ClientSessionCache = tls.NewLRUClientSessionCache(1)
			for i := range 3 {
				c, _ := ft.dial(t, cfg)
				echoOnce(t, c, "hello")
				if got := c.ConnectionState().DidResume; got != (i > 0) {
					t.Errorf("connection %d resumed: %v", i, got)
				}
			}
			if s := ft.tlsServer.Stats(); s.Opened != 3 || s.Resumed != 2 {
				t.Errorf("the TLS server's counters are %+v, want 3 connections opened and 2 resumed", s)
			}
		})
	}
}

// If the backend refuses, the client is refused before any TLS handshake.
func TestTLSFrontRefuses(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nettest.NoLeaks(t)
		s := newTestStack(t, StackConfig{})
		asked := make(chan netip.AddrPort, 1)
		to := netip.MustParseAddrPort("127.0.0.1:1884")
		_, err := s.Terminate(TerminateConfig{
			Prefixes: []netip.Prefix{netip.PrefixFrom(nettest.Server4, 32)},
			Map:      func(netip.AddrPort) netip.AddrPort { t.Error("Map was asked"); return to },
			TLS:      map[netip.AddrPort]*TLSFront{netip.AddrPortFrom(nettest.Server4, 1883): NewTLSFront(TLSFrontConfig{To: to})},
			Dial: func(_ context.Context, _ string, server netip.AddrPort) (net.Conn, error) {
				asked <- server
				return nil, unix.ECONNREFUSED
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		s.Input([][]byte{nettest.Segment{Flags: header.TCPFlagSyn, Seq: 4711}.Bytes()})
		if p := header.TCP(readOne(t, s)[20:]); p.Flags() != header.TCPFlagRst|header.TCPFlagAck || p.AckNumber() != 4712 {
			t.Errorf("flags %s, acknowledges %d", p.Flags(), p.AckNumber())
		}
		if got := <-asked; got != to {
			t.Errorf("dialed %s", got)
		}
	})
}

// Other ports of the same address are relayed without TLS.
func TestTLSFrontIsOfOnePort(t *testing.T) {
	bubble.Test(t, func(t *testing.T) {
		nettest.NoLeaks(t)
		s := newTestStack(t, StackConfig{})
		asked := make(chan netip.AddrPort, 1)
		_, err := s.Terminate(TerminateConfig{
			Prefixes: []netip.Prefix{netip.PrefixFrom(nettest.Server4, 32)},
			TLS:      map[netip.AddrPort]*TLSFront{netip.AddrPortFrom(nettest.Server4, 8883): NewTLSFront(TLSFrontConfig{})},
			Dial: func(_ context.Context, _ string, server netip.AddrPort) (net.Conn, error) {
				asked <- server
				return nil, unix.ECONNREFUSED
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		s.Input([][]byte{nettest.Segment{Flags: header.TCPFlagSyn}.Bytes()})
		if got := <-asked; got != netip.AddrPortFrom(nettest.Server4, 1883) {
			t.Errorf("dialed %s", got)
		}
		readOne(t, s)
		_, err = s.Terminate(TerminateConfig{
			Prefixes: []netip.Prefix{netip.MustParsePrefix("10.3.0.0/24")},
			TLS:      map[netip.AddrPort]*TLSFront{netip.AddrPortFrom(nettest.Server4, 8883): nil},
		})
		if !errors.Is(err, ErrAddress) {
			t.Errorf("TLS outside of the prefixes: %v", err)
		}
	})
}

// After a failed handshake, the client gets an alert, the backend gets no data, and Failed is called.
func TestTLSFrontHandshakeFails(t *testing.T) {
	got := make(chan []byte, 10)
	ft := kernel.newTermination(t, func(c tcpConn) {
		b, _ := io.ReadAll(c)
		got <- b
	}, func(server *tls.Config, _ *TLSFrontConfig, _ *TerminateConfig) {
		server.ClientAuth = tls.RequireAnyClientCert
	})
	<-got // This was the forwarder's probe.
	c, _ := ft.dial(t, ft.client())
	if _, err := c.Read(make([]byte, 1)); err == nil || !strings.Contains(err.Error(), "certificate required") {
		t.Errorf("the client got %v", err)
	}
	if b := <-got; len(b) != 0 {
		t.Errorf("the server got %q", b)
	}
	if err := <-ft.failed; !strings.Contains(err.Error(), "didn't provide a certificate") {
		t.Error(err)
	}

	raw := kernel.dial(t, ft.addr)
	_, _ = io.WriteString(raw, "GET / HTTP/1.1\r\n")
	if err := <-ft.failed; !errors.As(err, new(tls.RecordHeaderError)) {
		t.Errorf("what is no TLS: %v", err)
	}
	if b := <-got; len(b) != 0 {
		t.Errorf("the server got %q", b)
	}
	if s := ft.brokers.Stats().Terminal; s.Opened != 0 || s.Failed != 3 {
		t.Errorf("the terminal's counters are %+v, want no connection opened and 3 failed", s)
	}
}

// A client that stalls in its handshake holds a Pending slot until it is reset at the timeout.
func TestTLSFrontHandshakeIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 5 * time.Second
		failed := make(chan error, 2)
		front := NewTLSFront(TLSFrontConfig{
			Config: func() *tls.Config { return new(tls.Config) },
			Failed: func(_ netip.AddrPort, err error) { failed <- err },
		})
		r := newRig(t, 0, TerminateConfig{
			Limits: Limits{Handshake: timeout, Pending: 1},
			TLS:    map[netip.AddrPort]*TLSFront{netip.AddrPortFrom(nettest.Server4, 1883): front},
		}, func(net.Conn) {})
		stalled, second := r.client(nettest.Client4, 1), r.client(nettest.Client4, 2)
		if !r.connect(stalled) {
			t.Fatal("the first client got no SYN-ACK")
		}
		r.sleep(timeout - time.Millisecond)
		if r.syn(second) || stalled.reset || len(failed) > 0 {
			t.Fatalf("before the timeout: second client answered %v, first reset %v, %d failures", second.answered, stalled.reset, len(failed))
		}
		r.sleep(time.Millisecond)
		r.send()
		if n := pending(r.terminator); !stalled.reset || len(failed) != 1 || n != 0 {
			t.Fatalf("at the timeout: reset %v, %d failures, %d pending", stalled.reset, len(failed), n)
		}
		if err := <-failed; !errors.Is(err, unix.ETIMEDOUT) {
			t.Errorf("the handshake failed with %v", err)
		}
		if !r.connect(second) {
			t.Error("the second client got no SYN-ACK after the timeout")
		}
	})
}

// A completed handshake frees its Pending slot while the connection stays open.
func TestTLSFrontHandshakeFreesItsSlot(t *testing.T) {
	ft := kernel.newTermination(t, echo, nil)
	c, _ := ft.dial(t, ft.client())
	if err := c.Handshake(); err != nil {
		t.Fatal(err)
	}
	waitFor(t, "the slot to be free", func() bool { return pending(ft.brokers.terminator(nettest.Server4)) == 0 })
	echoOnce(t, c, "hello")
}

// Close resets a client in its handshake, and does not wait for it.
func TestTLSFrontCloseInHandshake(t *testing.T) {
	inMemory(t, func(t *testing.T, h testHost) {
		began := make(chan struct{}, 2)
		ft := h.newTermination(t, echo, func(server *tls.Config, cfg *TLSFrontConfig, _ *TerminateConfig) {
			cfg.Config = func() *tls.Config { began <- struct{}{}; return server }
		})
		<-began // This was the forwarder's probe.
		c := h.dial(t, ft.addr)
		<-began
		terminator := ft.brokers.terminator(nettest.Server4)
		closed := make(chan bool)
		go func() { terminator.Close(); close(closed) }()
		select {
		case <-closed:
		case <-time.After(nettest.HangGuard):
			t.Fatal("Close waits for the client")
		}
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
			t.Errorf("the client got %v", err)
		}
	})
}

// The backend's PROXY header describes a client that has a certificate.
func TestTLSFrontProxy(t *testing.T) {
	got := make(chan []byte, 10)
	ft := kernel.newTermination(t, func(c tcpConn) {
		b, _ := io.ReadAll(c)
		got <- b
	}, func(server *tls.Config, f *TLSFrontConfig, c *TerminateConfig) {
		f.Proxy = true
		c.ProxyProtocol = true // This setting must not add a second header.
		server.NextProtos = []string{"mqtt"}
	})
	<-got
	server := ft.server.Load().Clone()
	server.ClientAuth, server.ClientCAs = tls.RequireAndVerifyClientCert, ft.ca.Pool()
	ft.server.Store(server)
	cfg := ft.client()
	cfg.NextProtos = []string{"x-other", "mqtt"}
	cfg.Certificates = []tls.Certificate{ft.ca.Issue(t, certtest.Leaf{Name: "plc-7"})}
	c, _ := ft.dial(t, cfg)
	_, _ = io.WriteString(c, "MQTT")
	_ = c.CloseWrite()
	b := <-got
	if !bytes.HasSuffix(b, []byte("MQTT")) {
		t.Fatalf("the backend gets %q, want it to end in MQTT", b)
	}
	r := bufio.NewReader(bytes.NewReader(b))
	h, err := proxyproto.Read(r)
	if err != nil || r.Buffered() != len("MQTT") {
		t.Fatalf("parsing gives %v, want a PROXY header and then only MQTT in %q", err, b)
	}
	tlvs, _ := h.TLVs()
	ssl, _ := tlvparse.FindSSL(tlvs)
	values := make(map[proxyproto.PP2Type]string)
	for _, v := range tlvs {
		values[v.Type] = string(v.Value)
	}
	cn, _ := ssl.ClientCN()
	sig, _ := ssl.SSLSigAlg()
	key, _ := ssl.SSLKeyAlg()
	if !strings.HasPrefix(h.SourceAddr.String(), "10.99.0.1:") || h.DestinationAddr.String() != "10.2.0.10:1883" ||
		values[proxyproto.PP2_TYPE_ALPN] != "mqtt" || values[proxyproto.PP2_TYPE_AUTHORITY] != "broker.test" ||
		cn != "plc-7" || !ssl.Verified() || !ssl.ClientCertConn() || sig != "ecdsa-with-SHA256" || key != "EC256" {
		t.Errorf("the header is %v with %v and %+v, want both addresses, mqtt, broker.test, and the verified ECDSA certificate of plc-7", h, values, ssl)
	}
}
