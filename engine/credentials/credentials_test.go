package credentials

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
)

// A fixture holds a directory of credentials and records the calls of
// Config.Changed.
type fixture struct {
	t       *testing.T
	dir     string
	ca      *certtest.CA
	cfg     Config
	c       *Credentials
	changes []error
}

// newFixture writes a certificate and a key, calls change if it is set, and
// opens the credentials.
func newFixture(t *testing.T, change func(*fixture)) *fixture {
	t.Helper()
	b := &fixture{t: t, dir: t.TempDir(), ca: certtest.NewCA(t, "an authority")}
	b.cfg.Certificate, b.cfg.PrivateKey = certtest.Write(t, b.dir, "server", b.issue(2))
	b.cfg.Changed = func(err error) { b.changes = append(b.changes, err) }
	if change != nil {
		change(b)
	}
	var err error
	if b.c, err = Open(b.cfg); err != nil {
		t.Fatal(err)
	}
	return b
}

func (b *fixture) issue(serial int64) tls.Certificate {
	b.t.Helper()
	return b.ca.Issue(b.t, certtest.Leaf{Name: "broker", Serial: serial, Hosts: []string{"broker.test"}})
}

// file writes a file and returns its path.
func (b *fixture) file(name string, content []byte) string {
	b.t.Helper()
	path := filepath.Join(b.dir, name)
	certtest.WriteFile(b.t, path, content)
	return path
}

func (b *fixture) clientCA() {
	b.cfg.ClientCA = b.file("ca.crt", certtest.PEM("CERTIFICATE", b.ca.Certificate.Raw))
}

// client returns a client's configuration, with certificates if there are any.
func (b *fixture) client(certificates ...tls.Certificate) *tls.Config {
	return &tls.Config{ServerName: "broker.test", RootCAs: b.ca.Pool(), Certificates: certificates}
}

// connect performs a handshake, and returns the client's state and the errors
// of both ends.
func (b *fixture) connect(client *tls.Config) (state tls.ConnectionState, clientErr, serverErr error) {
	b.t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.t.Fatal(err)
	}
	defer l.Close()
	done := make(chan error, 1)
	go func() {
		raw, err := l.Accept()
		if err != nil {
			done <- err
			return
		}
		defer raw.Close()
		c := tls.Server(raw, b.c.Config())
		if err = c.Handshake(); err == nil {
			_, err = io.WriteString(c, "hello")
			_, _ = io.Copy(io.Discard, c)
		}
		done <- err
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		b.t.Fatal(err)
	}
	c := tls.Client(raw, client)
	_, clientErr = io.ReadFull(c, make([]byte, 5))
	state = c.ConnectionState()
	_ = c.Close()
	return state, clientErr, <-done
}

// serves checks that the client is accepted and that the server's certificate
// has the given serial number.
func (b *fixture) serves(client *tls.Config, serial int64) {
	b.t.Helper()
	state, err, serverErr := b.connect(client)
	if err != nil || serverErr != nil {
		b.t.Fatalf("client: %v, server: %v", err, serverErr)
	}
	if got := state.PeerCertificates[0].SerialNumber.Int64(); got != serial {
		b.t.Errorf("served with certificate %d, want %d", got, serial)
	}
}

// A new key pair is loaded while the server runs. An invalid pair leaves the
// old one in use, and is reported once if it stays invalid.
func TestRenewal(t *testing.T) {
	b := newFixture(t, nil)
	b.serves(b.client(), 2)
	b.c.poll(time.Now())
	if len(b.changes) != 0 {
		t.Errorf("told of %v where nothing changed", b.changes)
	}

	next := b.issue(3)
	certtest.WriteFile(t, b.cfg.Certificate, certtest.PEM("CERTIFICATE", next.Certificate...)) // The key is still the old one.
	b.c.poll(time.Now())
	b.serves(b.client(), 2)
	if len(b.changes) != 0 || !strings.Contains(b.c.Fault(), "does not match") {
		t.Errorf("told of %v at the first look; fault %q", b.changes, b.c.Fault())
	}
	for range 3 {
		b.c.poll(time.Now())
	}
	b.serves(b.client(), 2)
	if len(b.changes) != 1 || b.changes[0] == nil || strings.Contains(b.changes[0].Error(), "\n") {
		t.Errorf("told of %v", b.changes)
	}

	certtest.Write(t, b.dir, "server", next)
	b.c.poll(time.Now())
	b.serves(b.client(), 3)
	if len(b.changes) != 2 || b.changes[1] != nil || b.c.Fault() != "" {
		t.Errorf("told of %v; fault %q", b.changes, b.c.Fault())
	}

	// Replace the certificate by swapping a symbolic link, as Kubernetes does.
	old := b.cfg.Certificate
	if err := os.Rename(old, old+".3"); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(old+".3", old); err != nil {
		t.Fatal(err)
	}
	b.c.poll(time.Now())
	again := b.ca.Issue(t, certtest.Leaf{Serial: 4, Hosts: []string{"broker.test"}, Key: next.PrivateKey.(crypto.Signer)})
	certtest.WriteFile(t, old+".4", certtest.PEM("CERTIFICATE", again.Certificate...))
	if err := os.Symlink(old+".4", old+".new"); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(old+".new", old); err != nil {
		t.Fatal(err)
	}
	b.c.poll(time.Now())
	b.serves(b.client(), 4)
}

// An error that lasts for only one poll is not reported, even if it recurs.
func TestMomentaryFault(t *testing.T) {
	b := newFixture(t, nil)
	for range 3 {
		certtest.WriteFile(t, b.cfg.Certificate, []byte("half a"))
		b.c.poll(time.Now())
		certtest.Write(t, b.dir, "server", b.issue(3))
		b.c.poll(time.Now())
	}
	for _, err := range b.changes {
		if err != nil {
			t.Error(err)
		}
	}
	if len(b.changes) != 3 {
		t.Errorf("told %d times of files that were read again, want 3", len(b.changes))
	}
}

// A deleted file is reported, and the server keeps working.
func TestFileGone(t *testing.T) {
	b := newFixture(t, nil)
	if err := os.Remove(b.cfg.PrivateKey); err != nil {
		t.Fatal(err)
	}
	b.c.poll(time.Now())
	b.c.poll(time.Now())
	if len(b.changes) != 1 || !errors.Is(b.changes[0], os.ErrNotExist) {
		t.Errorf("told of %v", b.changes)
	}
	b.serves(b.client(), 2)
}

// An expired certificate is reported once.
func TestExpiry(t *testing.T) {
	b := newFixture(t, nil)
	later := b.c.Until().Add(time.Second)
	for range 3 {
		b.c.poll(later)
	}
	if len(b.changes) != 1 || !strings.Contains(b.changes[0].Error(), "server.crt expired on ") {
		t.Errorf("told of %v", b.changes)
	}
	b.c.poll(b.c.Until())
	if b.c.Fault() != "" {
		t.Errorf("at the last moment of validity, the fault is %q, want none", b.c.Fault())
	}
}

// The error for an unusable file names that file.
func TestOpenErrors(t *testing.T) {
	other := certtest.NewCA(t, "another authority")
	for _, tt := range []struct {
		name   string
		change func(*fixture)
		want   string
	}{
		{"no certificate", func(b *fixture) { b.cfg.Certificate = b.dir + "/none" }, "none: no such file"},
		{"a folder", func(b *fixture) { b.cfg.Certificate = b.dir }, "is not a regular file"},
		{"no PEM", func(b *fixture) { b.file("server.crt", []byte("hello")) }, "server.crt: expected a certificate in PEM"},
		{"another key", func(b *fixture) { _, b.cfg.PrivateKey = certtest.Write(t, b.dir, "other", b.issue(3)) }, "does not match"},
		{"a group may read the key", func(b *fixture) { _ = os.Chmod(b.cfg.PrivateKey, 0o640) }, "chmod 600 "},
		{"others may read the key", func(b *fixture) { _ = os.Chmod(b.cfg.PrivateKey, 0o604) }, "has mode 0604"},
		{"no client CA", func(b *fixture) { b.cfg.ClientCA = b.file("ca.crt", nil) }, `ca.crt: no PEM block "CERTIFICATE"`},
		{"broken client CA", func(b *fixture) { b.cfg.ClientCA = b.file("ca.crt", certtest.PEM("CERTIFICATE", []byte("hello"))) }, "ca.crt: x509: malformed"},
		{"no list", func(b *fixture) { b.clientCA(); b.cfg.CRL = b.file("crl", nil) }, "crl: no revocation list"},
		{"no list in PEM", func(b *fixture) { b.clientCA(); b.cfg.CRL = b.file("crl", certtest.PEM("CERTIFICATE", []byte{1})) }, `crl: no PEM block "X509 CRL"`},
		{"another authority's list", func(b *fixture) { b.clientCA(); b.cfg.CRL = b.file("crl", other.Revoke(t, time.Now().Add(time.Hour))) }, "its issuer is not in the client CA file"},
		{"a forged list", func(b *fixture) {
			b.clientCA()
			b.cfg.CRL = b.file("crl", certtest.NewCA(t, "an authority").Revoke(t, time.Now().Add(time.Hour)))
		}, "verification failure"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := newFixture(t, nil)
			tt.change(b)
			c, err := Open(b.cfg)
			if c != nil || err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%v, want %q in it", err, tt.want)
			}
		})
	}
}

// Clients connect with no certificate, a valid one, an untrusted one and an
// expired one.
func TestClientCertificates(t *testing.T) {
	untrusted := certtest.NewCA(t, "another authority").Issue(t, certtest.Leaf{Name: "plc-8"})
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		for _, optional := range []bool{false, true} {
			t.Run(fmt.Sprint(tls.VersionName(version), optional), func(t *testing.T) {
				b := newFixture(t, func(b *fixture) { b.clientCA(); b.cfg.Optional = optional })
				try := func(certificates ...tls.Certificate) error {
					client := b.client()
					client.MaxVersion = version
					if len(certificates) > 0 { // Send it even if the server does not list its issuer.
						client.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &certificates[0], nil }
					}
					_, _, err := b.connect(client)
					return err
				}
				if err := try(); (err == nil) != optional {
					t.Errorf("without a certificate: %v", err)
				}
				if err := try(b.ca.Issue(t, certtest.Leaf{Name: "plc-7"})); err != nil {
					t.Errorf("with a certificate: %v", err)
				}
				if err := try(untrusted); !errors.As(err, new(*tls.CertificateVerificationError)) {
					t.Errorf("with another authority's certificate: %v", err)
				}
				expired := b.ca.Issue(t, certtest.Leaf{Name: "plc-9", Until: time.Now().Add(-time.Minute)})
				if err := try(expired); !errors.As(err, new(*tls.CertificateVerificationError)) {
					t.Errorf("with an expired certificate: %v", err)
				}
			})
		}
	}
}

// The server refuses versions below TLS 1.2, and suites without AEAD or forward
// secrecy.
func TestVersionsAndSuites(t *testing.T) {
	t.Setenv("GODEBUG", "tls10server=1") // This makes crypto/tls accept old versions by default.
	b := newFixture(t, nil)
	client := b.client()
	client.MinVersion, client.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	if _, err, _ := b.connect(client); err == nil || !strings.Contains(err.Error(), "protocol version not supported") {
		t.Errorf("TLS 1.1: %v", err)
	}
	for _, s := range slices.Concat(tls.CipherSuites(), tls.InsecureCipherSuites()) {
		if !slices.Contains(s.SupportedVersions, tls.VersionTLS12) || strings.Contains(s.Name, "_RSA_WITH_A") && slices.Contains(Suites, s.ID) || strings.Contains(s.Name, "ECDHE_RSA_WITH_CHACHA") {
			continue // The suite needs TLS 1.3 or an RSA certificate.
		}
		client := b.client()
		client.MaxVersion, client.CipherSuites = tls.VersionTLS12, []uint16{s.ID}
		if _, err, _ := b.connect(client); (err == nil) != slices.Contains(Suites, s.ID) {
			t.Errorf("%s: the handshake gives %v, want success only for the listed suites", s.Name, err)
		}
	}
}

func TestALPNAndKeyLog(t *testing.T) {
	var log bytes.Buffer
	b := newFixture(t, func(b *fixture) { b.cfg.ALPN, b.cfg.KeyLog = []string{"mqtt", "x-mqtt"}, &log })
	client := b.client()
	client.NextProtos = []string{"x-mqtt", "mqtt"}
	state, err, _ := b.connect(client)
	if err != nil || state.NegotiatedProtocol != "mqtt" {
		t.Errorf("the handshake negotiates %q, %v, want mqtt", state.NegotiatedProtocol, err)
	}
	b.serves(b.client(), 2) // A client need not use ALPN.
	client.NextProtos = []string{"h2"}
	if _, err, _ := b.connect(client); err == nil || !strings.Contains(err.Error(), "no application protocol") {
		t.Error(err)
	}
	if n := strings.Count(log.String(), "CLIENT_TRAFFIC_SECRET_0 "); n != 2 {
		t.Errorf("%d secrets logged, want 2", n)
	}
}

// certificateOf parses the leaf certificate of a chain.
func certificateOf(t *testing.T, c tls.Certificate) *x509.Certificate {
	t.Helper()
	parsed, err := x509.ParseCertificate(c.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}
