package tlsterm

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/config"
	"sheaf/engine/credentials"
	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/logtest"
)

// Every kind of failure has a label. Some are recognised by their text, which crypto/tls may change.
func TestFailures(t *testing.T) {
	for _, tt := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("x: %w", unix.ETIMEDOUT), "timeout"},
		{credentials.ErrRevoked, "revoked"},
		{credentials.ErrNoList, "no revocation list"},
		{errors.New("local error: tls: bad record MAC"), "client refused"},
		{io.EOF, "closed"},
		{unix.ECONNRESET, "closed"},
		{context.Canceled, ""},
		{errors.New("something"), "other"},
	} {
		if got := failure(tt.err); got != tt.want {
			t.Errorf("%v is %q, want %q", tt.err, got, tt.want)
		}
	}

	ca, otherCA := certtest.NewCA(t, "an authority"), certtest.NewCA(t, "another")
	server := &tls.Config{
		Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}})},
		CipherSuites: credentials.Suites, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: ca.Pool(), NextProtos: []string{"mqtt"},
	}
	good := func() *tls.Config {
		return &tls.Config{ServerName: "broker.test", RootCAs: ca.Pool(), Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{})}}
	}
	for want, change := range map[string]func(*tls.Config){
		"":               func(*tls.Config) {},
		"no certificate": func(c *tls.Config) { c.Certificates = nil },
		"certificate": func(c *tls.Config) {
			other := otherCA.Issue(t, certtest.Leaf{})
			c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &other, nil }
		},
		"protocol": func(c *tls.Config) { c.NextProtos = []string{"h2"} },
		"version":  func(c *tls.Config) { c.MinVersion, c.MaxVersion = tls.VersionTLS10, tls.VersionTLS11 },
		"suite": func(c *tls.Config) {
			c.MaxVersion, c.CipherSuites = tls.VersionTLS12, []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA}
		},
		"client refused": func(c *tls.Config) { c.RootCAs = otherCA.Pool() },
	} {
		client := good()
		change(client)
		err := serveOne(t, server, func(raw net.Conn) {
			c := tls.Client(raw, client)
			_, _ = io.ReadAll(c) // of TLS 1.3 it hears only then what the server says
			_ = c.Close()
		})
		if want == "" {
			if err != nil {
				t.Error(err)
			}
		} else if got := failure(err); got != want {
			t.Errorf("%v is %q, want %q", err, got, want)
		}
	}
	err := serveOne(t, server, func(raw net.Conn) { _, _ = io.WriteString(raw, "GET / HTTP/1.1\r\n\r\n") })
	if failure(err) != "no TLS" {
		t.Errorf("%v is %q", err, failure(err))
	}
}

// serveOne lets one client connect and returns the server's handshake error.
func serveOne(t *testing.T, server *tls.Config, client func(net.Conn)) error {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	near, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	far, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	all.Go(func() { client(near); _ = near.Close() })
	defer all.Wait()
	defer far.Close()
	_ = far.SetDeadline(time.Now().Add(10 * time.Second))
	return tls.Server(far, server).Handshake()
}

// Lanes can decrypt every cipher suite that the server offers.
func TestFrontSuitesAreOpened(t *testing.T) {
	for _, s := range credentials.Suites {
		if !seal.Suite(s).Known() {
			t.Errorf("%s is not opened", tls.CipherSuiteName(s))
		}
	}
}

func TestFailuresAreAllCountedButRarelyLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log logtest.Buffer
		certificate, key := certtest.Write(t, t.TempDir(), "server", certtest.NewCA(t, "CA").Issue(t, certtest.Leaf{}))
		table := config.TLS{Servers: []string{"10.2.0.10:8883"}, To: "10.2.0.10:1883", Certificate: certificate, PrivateKey: key}
		servers, err := Open(&config.Config{TLS: []config.TLS{table}}, Gateway{KeyLog: func() io.Writer { return io.Discard }, Log: log.Logger()})
		if err != nil {
			t.Fatal(err)
		}
		for i, want := range []int{1, 1, 2} {
			servers.servers[0].countFailure(netip.AddrPort{}, credentials.ErrRevoked)
			if logged, counted := log.Count("TLS handshake failed"), servers.Status()[0].Failed["revoked"]; logged != want || counted != uint64(i+1) {
				t.Errorf("after %d failures, %d are logged and %d counted", i+1, logged, counted)
			}
			time.Sleep(warnInterval / 2)
		}
		servers.servers[0].countFailure(netip.AddrPort{}, io.EOF)
		time.Sleep(status.Recent)
		if f := servers.Status()[0].Failure; f.Reason != "revoked" {
			t.Errorf("after a port check and no success, the failure is %+v", f)
		}
	})
}
