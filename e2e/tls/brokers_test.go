//go:build linux

package tls

import (
	"bytes"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/pubsub"
)

// few returns a small fan-out that runs long enough for a comparison of bytes.
func few(protocol, topic string) lab.FanOut {
	return lab.FanOut{Protocol: protocol, Topic: topic, Subscribers: 50, Rate: 20, Length: 4 * time.Second}
}

// secureNATS starts a second nats-server, which requires TLS after its INFO line.
func secureNATS(s *lab.Site, p *lab.PKI) netip.AddrPort {
	l := s.LAN.Lab
	l.T.Helper()
	at := netip.AddrPortFrom(s.Host(1), 4222)
	config := filepath.Join(l.Dir, "nats.conf")
	lines := fmt.Sprintf("listen: %q\ntls { cert_file: %q, key_file: %q, ca_file: %q, verify: true }\n",
		at, p.Path("server.pem"), p.Path("server.key"), p.Path("ca.pem"))
	if err := os.WriteFile(config, []byte(lines), 0o600); err != nil {
		l.T.Fatal(err)
	}
	lab.Launch(l.T, "nats-server for TLS", s.LAN.Command("nats-server", "-c", config))
	s.LAN.AwaitListening(at.String())
	return at
}

// The gateways decrypt NATS, where TLS starts after an unencrypted INFO line. The server cannot write a key
// log, so the clients write one for their gateway.
func TestTLSNATS(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	p, keylog := l.NewPKI(), l.NewKeyLog()
	l.Broker().StartNATS()
	at := secureNATS(l.Broker(), p)
	p.IssueClients(50)
	c := p.Credentials()
	c.KeyLog = keylog
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue + metricsLine, Tables: l.KeyLogTables(l.Clients(), keylog, false, at)})
	defer lab.WantNothingLost(t, gateways...)
	const subject = "plant.line-3.state"
	compareTLS(l, gateways, lab.Trial{FanOut: few("nats", subject), Delivery: lab.TopicKey{Protocol: "nats", Message: "MSG", Topic: subject}}, tlsEndpoint{at, c})
	wantNoSecrets(l, secretsOf(t, keylog), nil, gateways...)
}

// The gateways decrypt connections to RabbitMQ, which uses Erlang's TLS. The clients write the key log.
func TestTLSRabbitMQ(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	p, keylog := l.NewPKI(), l.NewKeyLog()
	at := netip.AddrPortFrom(l.Broker().Host4, 5671)
	l.Broker().StartRabbitMQ(
		"listeners.ssl.1 = "+at.String(),
		"ssl_options.cacertfile = "+p.Path("ca.pem"),
		"ssl_options.certfile = "+p.Path("server.pem"),
		"ssl_options.keyfile = "+p.Path("server.key"),
		"ssl_options.verify = verify_peer",
		"ssl_options.fail_if_no_peer_cert = true",
		"ssl_options.versions.1 = tlsv1.3",
	)
	l.Broker().LAN.AwaitListening(at.String())
	p.IssueClients(50)
	c := p.Credentials()
	c.KeyLog = keylog
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue + metricsLine, Tables: l.KeyLogTables(l.Clients(), keylog, false, at)})
	defer lab.WantNothingLost(t, gateways...)
	const key = "plant.line-3.state"
	compareTLS(l, gateways, lab.Trial{FanOut: few("amqp", key), Delivery: lab.TopicKey{Protocol: "amqp", Message: "basic.deliver", Topic: pubsub.Exchange + "/" + key}}, tlsEndpoint{at, c})
	wantNoSecrets(l, secretsOf(t, keylog), nil, gateways...)
}

// The gateways decrypt Redis connections and erase the server's key log. The leak check takes the secrets
// from the clients' own key log.
func TestTLSRedis(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	p, keylog, known := l.NewPKI(), l.NewKeyLog(), l.NewKeyLog()
	at := netip.AddrPortFrom(l.Broker().Host4, 6380)
	l.Broker().StartRedisWith(l.PreloadEnv(keylog), "--tls-port", fmt.Sprint(at.Port()),
		"--tls-cert-file", p.Path("server.pem"), "--tls-key-file", p.Path("server.key"), "--tls-ca-cert-file", p.Path("ca.pem"))
	l.Broker().LAN.AwaitListening(at.String())
	p.IssueClients(50)
	c := p.Credentials()
	c.KeyLog = known
	gateways := l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue + metricsLine, Tables: l.KeyLogTables(l.Broker(), keylog, true, at)})
	defer lab.WantNothingLost(t, gateways...)
	const channel = "plant:line-3:state"
	compareTLS(l, gateways, lab.Trial{FanOut: few("redis", channel), Delivery: lab.TopicKey{Protocol: "redis", Message: "message", Topic: channel}}, tlsEndpoint{at, c})
	lab.Eventually(t, lab.HangGuard, func() string {
		b, err := os.ReadFile(keylog) // Erased lines are file holes, which read as zeros.
		return lab.MissingUnless(err == nil && len(bytes.Trim(b, "\x00")) == 0, "the key log is not empty")
	})
	wantNoSecrets(l, secretsOf(t, known), nil, gateways...)
}

// An unencrypted transport would expose the session secrets. A gateway that combines it with [[tls]] refuses
// to start and explains why.
func TestTLSRefusesUnencryptedTransport(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	keylog := l.NewKeyLog()
	for _, g := range l.Configure(lab.TunnelOptions{Top: `carrier = ["quic", "plain"]`, Tables: l.KeyLogTables(l.Broker(), keylog, false, l.TLSBrokerAddress())}) {
		out, err := g.Site.Router.Try("timeout", "10", lab.Sheaf(t), "up", "-c", g.Config)
		if err == nil || !strings.Contains(out, "[[tls]]") || !strings.Contains(out, "plain") {
			t.Errorf("%s: up ends with %v, want a refusal that names [[tls]] and plain:\n%s", g.Site.Router.Name, err, out)
		}
	}
}
