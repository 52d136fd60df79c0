package doctor

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/engine"
	"sheaf/engine/config"
	"sheaf/engine/status"
	"sheaf/internal/testbed/certtest"
	"sheaf/tools/sheaf/internal/clitest"
)

// TestDoctorTLSServer holds what is made of a TLS server's files and of the plain server
// behind it.
func TestDoctorTLSServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	now := time.Now()
	ca := certtest.NewCA(t, "an authority")
	for _, test := range []struct {
		name   string
		until  time.Duration // of the certificate, from now on
		change func(*config.TLS)
		want   string // of the first line
		fix    string
	}{
		{"well", 15 * 24 * time.Hour, nil, "ok TLS server 10.2.0.10:8883: CERT is valid until ", ""},
		{"14 days", 14*24*time.Hour + time.Minute, nil, "ok TLS server 10.2.0.10:8883: CERT is valid until ", ""},
		{"soon", 14*24*time.Hour - time.Minute, nil, "warn TLS server 10.2.0.10:8883: CERT expires on ", "renew it"},
		{"expired", -time.Minute, nil, "FAIL TLS server 10.2.0.10:8883: CERT expired on ", "renew it"},
		{"no key", 24 * time.Hour, func(t *config.TLS) { t.PrivateKey += ".none" }, "FAIL TLS server 10.2.0.10:8883: open ", "correct the file"},
		{"a key for others", 24 * time.Hour, func(t *config.TLS) { _ = os.Chmod(t.PrivateKey, 0o644) }, "FAIL TLS server 10.2.0.10:8883: other users can read the private key", ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			certificate, key := certtest.Write(t, t.TempDir(), "server", ca.Issue(t, certtest.Leaf{Hosts: []string{"broker.test"}, Until: now.Add(test.until)}))
			table := config.TLS{Servers: []string{"10.2.0.10:8883"}, To: l.Addr().String(), Certificate: certificate, PrivateKey: key}
			if test.change != nil {
				test.change(&table)
			}
			var out bytes.Buffer
			d := &doctor{host: &host{now: func() time.Time { return now }}, out: &out, cfg: &engine.Config{TLS: []config.TLS{{Servers: []string{"10.2.0.11:8883"}}, table}}}
			d.checkTLSServers(t.Context())
			text := strings.Join(strings.Fields(out.String()), " ")
			if want := strings.Replace(test.want, "CERT", certificate, 1); !strings.HasPrefix(text, want) {
				t.Errorf("%q does not begin with %q", text, want)
			}
			if !strings.Contains(text, test.fix) {
				t.Errorf("%q does not say %q", text, test.fix)
			}
			if want := fmt.Sprintf("ok TLS server backend %s accepts connections", l.Addr()); !strings.HasSuffix(text, want) {
				t.Errorf("%q does not end with %q", text, want)
			}
		})
	}
	var out bytes.Buffer
	d := &doctor{host: &host{now: time.Now}, out: &out, cfg: &engine.Config{TLS: []config.TLS{{To: "127.0.0.1:1", Certificate: filepath.Join(t.TempDir(), "none")}}}}
	d.checkTLSServers(t.Context())
	if text := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(text, "warn TLS server cannot connect to backend 127.0.0.1:1") {
		t.Errorf("doctor prints %q, want a warning that the backend 127.0.0.1:1 is unreachable", text)
	}
}

func TestSiteTLS(t *testing.T) {
	cfg := &engine.Config{Peers: []engine.Peer{{Name: "hub", Allowed: []config.Prefix{{Prefix: netip.MustParsePrefix("10.2.0.0/24")}}}}}
	for want, split := range map[string]status.Split{
		"backend 10.2.0.10:1883 was not tested":                   {Active: true},
		"not terminated here for 10.2.0.10:1883, because of this": {Why: "of this"},
	} {
		var out bytes.Buffer
		d := &doctor{cfg: cfg, out: &out, running: &engine.Status{Peers: []status.Peer{{Name: "hub", Split: &split}}}}
		table := &config.TLS{Servers: []string{"10.2.0.10:8883"}, To: "10.2.0.10:1883", ClientAuth: "request"}
		d.checkSiteTLS(table, netip.MustParseAddrPort(table.To))
		clitest.WantWords(t, out.String(), "restart the gateway")
		out.Reset()
		d.running.TLSServers = []status.TLSServer{{To: table.To, Servers: []string{"10.2.0.10:443"}}}
		d.checkSiteTLS(table, netip.MustParseAddrPort(table.To))
		clitest.WantWords(t, out.String(), "restart the gateway")
		out.Reset()
		d.running.TLSServers[0].Servers = table.Servers
		d.checkSiteTLS(table, netip.MustParseAddrPort(table.To))
		if text := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(text, want) || strings.HasPrefix(text, "ok") != split.Active {
			t.Errorf("%q lacks %q", text, want)
		}
	}
}

func TestFailedHandshakes(t *testing.T) {
	server := status.TLSServer{Servers: []string{"10.2.0.10:8883"}}
	server.Stats.Failed = 10
	check := func() string {
		var out strings.Builder
		d := &doctor{cfg: new(engine.Config), out: &out, running: &engine.Status{TLSServers: []status.TLSServer{server}}}
		d.checkTLSServers(t.Context())
		return out.String()
	}
	if text := check(); text != "" {
		t.Errorf("earlier failures are reported: %s", text)
	}
	server.Failure = status.HandshakeFailure{At: time.Now(), Client: netip.MustParseAddr("10.1.0.7"), Reason: "client refused"}
	clitest.WantWords(t, check(), "warn TLS server 10.2.0.10:8883: 10 of 10 handshakes have failed", "10.1.0.7", "add the CA")
	for _, server.Failure.Reason = range []string{"closed", "timeout"} {
		if text := check(); strings.Contains(text, "CA") || !strings.Contains(text, " log ") {
			t.Errorf("the advice on a handshake without an alert is: %s", text)
		}
	}
	server.Failure.Reason = "backend refused"
	clitest.WantWords(t, check(), "10.1.0.7 completed its handshake", "sheaf identity list")
}
