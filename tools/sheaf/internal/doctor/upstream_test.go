package doctor

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/internal/testbed/certtest"
)

// startBroker runs a server that sends a greeting, then uses TLS if cfg is set, and sends one line.
func startBroker(t *testing.T, greeting string, cfg *tls.Config) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for raw, err := l.Accept(); err == nil; raw, err = l.Accept() {
			c := raw
			io.WriteString(c, greeting)
			if cfg != nil {
				c = tls.Server(raw, cfg)
			}
			io.WriteString(c, "PING\r\n")
			io.Copy(io.Discard, raw)
			raw.Close()
		}
	}()
	return l.Addr().String()
}

// Each kind of server is checked as an [[upstream]], and as the backend of a [[tls]] table.
func TestUpstreamAndBackend(t *testing.T) {
	ca, caFile := certtest.NewCA(t, "an authority"), filepath.Join(t.TempDir(), "ca.crt")
	certtest.WriteFile(t, caFile, certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	named := func(hosts ...string) *tls.Config {
		return &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Name: "broker.test", Hosts: hosts})}}
	}
	info := func(flags string) string { return `INFO {"server_id":"a"` + flags + "}\r\n" }
	const accepts, expectsTLS = "^ok .* accepts", "^FAIL .* expects TLS"
	for _, test := range []struct {
		name, greeting    string
		tls               *tls.Config
		upstream, backend string
	}{
		{"handshake first", "", named("broker.test"), accepts, expectsTLS},
		{"NATS that requires TLS", info(`,"tls_required":true`), named("broker.test"), accepts, expectsTLS},
		{"NATS that offers TLS", info(`,"tls_available":true`), named("broker.test"), accepts, accepts},
		{"NATS without TLS", info(""), nil, "^FAIL .* is a TLS port", accepts},
		{"another name", "", named("other.test"), "^FAIL .* set to or server_name", expectsTLS},
		{"only a common name", "", named(), "^FAIL .* \"subjectAltName = DNS:broker.test\"", expectsTLS},
	} {
		to := startBroker(t, test.greeting, test.tls)
		var out bytes.Buffer
		d := &doctor{host: &host{now: time.Now}, out: &out, cfg: new(engine.Config)}
		expect := func(pattern string) {
			if text := strings.Join(strings.Fields(out.String()), " "); !regexp.MustCompile(pattern).MatchString(text) {
				t.Errorf("%s: %q does not match %q", test.name, text, pattern)
			}
			out.Reset()
		}
		d.checkUpstream(t.Context(), &config.Upstream{To: to, ServerName: "broker.test", CA: caFile})
		expect(test.upstream)
		d.checkBackend(t.Context(), &config.TLS{To: to})
		expect(test.backend)

		// Through the tunnel, the handshake of these checks would look like a client's.
		d.cfg.Peers = []config.Peer{{Name: "hub", Allowed: []config.Prefix{{Prefix: netip.MustParsePrefix("127.0.0.0/8")}}}}
		d.checkUpstream(t.Context(), &config.Upstream{To: to, Plaintext: true})
		d.checkBackend(t.Context(), &config.TLS{To: to})
		expect("^skip upstream .* behind peer hub.* skip TLS server .* behind peer hub")
	}
}
