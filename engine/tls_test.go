package engine

import (
	"bytes"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/aggregate/seal"
	"sheaf/engine/config"
	"sheaf/engine/credentials"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/logtest"
)

// A frontSites is two gateways without devices, that of the broker with a TLS server.
type frontSites struct {
	clients, broker *site
	ca              *certtest.CA
	address         string         // that clients connect to
	dir             string         // of the broker's files
	log             logtest.Buffer // of the broker's
}

// front starts them, with further lines in the [[tls]] table.
func startFront(t testing.TB, plain net.Addr, lines string) *frontSites {
	t.Helper()
	texts, local := userspaceTexts(t, plain, "quic")
	s := &frontSites{ca: certtest.NewCA(t, "an authority"), address: local, dir: t.TempDir()}
	certtest.Write(t, s.dir, "server", s.ca.Issue(t, certtest.Leaf{Name: "broker", Hosts: []string{"broker.test"}}))
	certtest.WriteFile(t, filepath.Join(s.dir, "ca.crt"), certtest.PEM("CERTIFICATE", s.ca.Certificate.Raw))
	texts[1] = strings.Replace(texts[1], fmt.Sprintf("map = { \"10.2.0.10:1883\" = %q }\n", plain), "", 1)
	texts[1] = metricsKey(t) + texts[1] + fmt.Sprintf(`
[[tls]]
server = ["10.2.0.10:1883"]
to = %q
certificate = %q
private_key = %q
`, plain, filepath.Join(s.dir, "server.crt"), filepath.Join(s.dir, "server.key")) + strings.ReplaceAll(lines, "DIR", s.dir)
	texts[0] += "[[tls]]\nserver = [\"10.2.0.10:1883\"]\n"
	s.broker = startWith(t, texts[1], s.log.Logger(), func(*Gateway) {})
	s.clients = start(t, texts[0])
	waitUp(t, s.clients, s.broker)
	return s
}

// connect shakes hands, and echoes a word.
func (s *frontSites) connect(t testing.TB, cfg *tls.Config) (tls.ConnectionState, error) {
	t.Helper()
	cfg.ServerName, cfg.RootCAs = "broker.test", s.ca.Pool()
	raw := dial(t, s.address)
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(hangGuard))
	c := tls.Client(raw, cfg)
	_, err := io.WriteString(c, "hello")
	if err == nil {
		_, err = io.ReadFull(c, make([]byte, 5))
	}
	return c.ConnectionState(), err
}

// A client with a certificate is admitted and its session keys are stored. Failures are counted and logged.
func TestFrontOverTheTunnel(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s := startFront(t, echoServer(t), "client_ca = \"DIR/ca.crt\"\nalpn = [\"mqtt\"]\n")
		if _, err := s.connect(t, &tls.Config{Certificates: []tls.Certificate{s.ca.Issue(t, certtest.Leaf{Name: "plc-7"})}}); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if _, err := s.connect(t, &tls.Config{}); err == nil {
				t.Error("let in without a certificate")
			}
		}
		eventually(t, "the server has noticed both failures", func() bool {
			return s.broker.g.Status().TLSServers[0].Failed["no certificate"] >= 2 && s.log.Count("TLS handshake failed") > 0
		})
		st := s.broker.g.Status()
		if len(st.TLSServers) != 1 {
			t.Fatalf("the status is %+v, want one TLS server", st)
		}
		got := st.TLSServers[0]
		if !slices.Equal(got.Servers, []string{"10.2.0.10:1883"}) || got.Stats.Opened != 1 || got.Failed["no certificate"] != 2 || got.Fault != "" || got.Until.Before(time.Now()) {
			t.Errorf("the TLS server is %+v, want 10.2.0.10:1883 with one connection, 2 failures for no certificate, no fault and a valid certificate", got)
		}
		if st.Secrets == nil || st.Secrets.Connections == 0 || st.Secrets.Bad != 0 {
			t.Errorf("secrets %+v", st.Secrets)
		}
		text := s.broker.metrics(t)
		for _, want := range []string{
			`sheaf_tls_server_handshakes_total{outcome="full",server="10.2.0.10:1883"} 1`,
			`sheaf_tls_server_handshakes_total{outcome="resumed",server="10.2.0.10:1883"} 0`,
			`sheaf_tls_server_handshakes_total{outcome="no certificate",server="10.2.0.10:1883"} 2`,
			`sheaf_tls_server_faults{server="10.2.0.10:1883"} 0`,
			`sheaf_tls_server_certificate_expiry_timestamp_seconds{server="10.2.0.10:1883"} `,
			`sheaf_tls_server_connections{server="10.2.0.10:1883"} `,
		} {
			if !strings.Contains(text, want) {
				t.Errorf("no %s in the metrics:\n%s", want, text)
			}
		}
	})
}

// A certificate is renewed under a running gateway, and a broken one is logged while the
// old one serves.
func TestFrontRenewal(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		s := startFront(t, echoServer(t), "")
		serial := func() int64 {
			t.Helper()
			state, err := s.connect(t, &tls.Config{})
			if err != nil {
				t.Fatal(err)
			}
			return state.PeerCertificates[0].SerialNumber.Int64()
		}
		if got := serial(); got != 2 {
			t.Errorf("certificate %d", got)
		}
		wait := func(text string) {
			t.Helper()
			eventually(t, "the log says "+text, func() bool { return s.log.Count(text) > 0 })
		}
		certtest.Write(t, s.dir, "server", s.ca.Issue(t, certtest.Leaf{Serial: 3, Hosts: []string{"broker.test"}}))
		wait("reloaded the TLS certificate files")
		if got := serial(); got != 3 {
			t.Errorf("certificate %d after the renewal", got)
		}
		certtest.WriteFile(t, filepath.Join(s.dir, "server.crt"), []byte("not yet"))
		wait("cannot reload")
		if got := serial(); got != 3 {
			t.Errorf("certificate %d while the files are broken", got)
		}
		if f := s.broker.g.Status().TLSServers[0].Fault; f == "" {
			t.Error("status shows no fault")
		}
	})
}

// A gateway does not start with a key that others may read, and says what to do.
func TestFrontKeyPermissions(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		dir := t.TempDir()
		certificate, key := certtest.Write(t, dir, "server", certtest.NewCA(t, "an authority").Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}}))
		if err := os.Chmod(key, 0o640); err != nil {
			t.Fatal(err)
		}
		texts, _ := userspaceTexts(t, echoServer(t), "quic")
		cfg, err := config.Parse([]byte(texts[1] + fmt.Sprintf("[[tls]]\nserver = [\"10.2.0.10:8883\"]\nto = \"127.0.0.1:1883\"\ncertificate = %q\nprivate_key = %q\n", certificate, key)))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := create(t, cfg, slog.New(slog.DiscardHandler)); !errors.Is(err, credentials.ErrPermissions) || !strings.Contains(err.Error(), "[[tls]] 1: ") || !strings.Contains(err.Error(), "chmod 600 "+key) {
			t.Error(err)
		}
	})
}

// A gateway that holds secrets tells nobody: they are not in its status, metrics or log,
// and not in memory once it is closed.
func TestSecretsAreNotRevealed(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		path := filepath.Join(t.TempDir(), "keys")
		random, master := [seal.RandomLen]byte{1}, bytes.Repeat([]byte{1, 0xda}, 24)
		line := fmt.Sprintf("CLIENT_RANDOM %x %x\n", random, master)
		if err := os.WriteFile(path, []byte(line+"CLIENT_RANDOM "+hex.EncodeToString(master)+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		key := newKey(t, filepath.Join(t.TempDir(), "other"))
		own := filepath.Join(t.TempDir(), "key")
		newKey(t, own)
		var log logtest.Buffer
		s := startWith(t, metricsKey(t)+fmt.Sprintf(`key = %q
control = "off"
listen = "127.0.0.1:0"
address = "10.99.0.1"
[[forward]]
from = "tcp:127.0.0.1:0"
to = "10.2.0.10:8883"
[[peer]]
name = "other"
fingerprint = %q
allowed = ["10.2.0.0/24"]
[[tls]]
server = ["10.2.0.10:8883"]
keylog = %q
`, own, key, path), slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})), func(*Gateway) {})
		status := s.g.Status()
		if got := status.Secrets; got == nil || got.Connections != 1 || got.Bad != 1 || len(got.KeyLogs) != 1 || got.KeyLogs[0].Fault != "" {
			t.Errorf("the secrets' status is %+v, want one connection, one bad line, and one key log without a fault", got)
		}
		told, err := json.Marshal(status)
		if err != nil {
			t.Fatal(err)
		}
		page := s.metrics(t)
		if !strings.Contains(log.String(), path) {
			t.Error("the log does not name the key log")
		}
		for _, secret := range []string{hex.EncodeToString(master), hex.EncodeToString(master[:4]), string(master[:4])} {
			for what, text := range map[string]string{"status": string(told), "metrics": page, "log": log.String()} {
				if strings.Contains(text, secret) {
					t.Errorf("the %s has a secret", what)
				}
			}
		}
		source := s.g.live.decryption.keys.SealConfig().Secrets
		if !bytes.Equal(source.Secrets(&random).Master, master) {
			t.Error("the gateway has no secrets to hide")
		}
		s.stop()
		if source.Secrets(&random).Master != nil {
			t.Error("secrets outlive the gateway")
		}
	})
}
