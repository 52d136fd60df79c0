//go:build linux

package tls

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
)

// stateTopic is the default topic of a fan-out. stateKey selects its deliveries in the status.
const stateTopic = "plant/line-3/state"

var stateKey = lab.TopicKey{Protocol: "mqtt", Message: "PUBLISH", Topic: stateTopic}

// A secureLab has a mosquitto that accepts TLS with client certificates, and two gateways that decrypt those
// connections. The broker's gateway reads the broker's key log.
type secureLab struct {
	*lab.Lab
	pki      *lab.PKI
	known    *lab.Credentials // known configures the clients. No gateway reads their key log.
	names    []string         // names lists the clients.
	server   *lab.Process
	gateways []*lab.Gateway
}

// newSecureLab creates the lab for a fan-out. The broker's ACL admits only the fan-out's clients. If empty is
// set, the gateway erases the key log as it reads it.
func newSecureLab(t *testing.T, subscribers int, empty bool) *secureLab {
	t.Helper()
	l := lab.New(t, 2)
	s := &secureLab{Lab: l, pki: l.NewPKI()}
	s.known = s.pki.Credentials()
	s.known.KeyLog = l.NewKeyLog()
	keylog := l.NewKeyLog()
	s.names = s.pki.IssueClients(subscribers)
	var access []string
	for i, name := range s.names {
		may := "read "
		if i == subscribers {
			may = "write "
		}
		access = append(access, "user "+name, "topic "+may+stateTopic)
	}
	access = append(access, "pattern write meters/+/reading")
	s.server = secureMosquitto(l.Broker(), s.pki, l.PreloadEnv(keylog), access...)
	s.gateways = l.Tunnel(lab.TunnelOptions{Offload: true, Top: lab.LongQueue + metricsLine, Tables: l.KeyLogTables(l.Broker(), keylog, empty, l.TLSBrokerAddress())})
	return s
}

// When the gateways decrypt TLS 1.3 or 1.2, messages cost little more than unencrypted ones. The broker still
// identifies clients by their certificates, and no session secret leaks.
func TestTLS(t *testing.T) {
	lab.Parallel(t)
	const subscribers = 100
	l := newSecureLab(t, subscribers, false)
	defer lab.WantNothingLost(t, l.gateways...)
	wan := l.Broker().CaptureOn("wan0", 2048)
	f := lab.Trial{Protocol: "mqtt", Subscribers: subscribers, Rate: 20, Length: lab.Seconds(8, 5), Delivery: stateKey, Typical: 1.3}
	s := tlsEndpoint{l.TLSBrokerAddress(), l.known}
	compareTLS(l.Lab, l.gateways, f, s)
	for _, name := range l.names {
		if !strings.Contains(l.server.Log.String(), " as "+name+" (p2, c1, k120, u'"+name+"')") {
			t.Errorf("the broker does not know %s by its certificate", name)
		}
	}
	l.wantServedByName()
	l.compareTelemetry()
	f.Typical = 0
	f.Length, f.QoS, s.Max = lab.Seconds(4, 3), 1, tls.VersionTLS12
	compareTLS(l.Lab, l.gateways, f, s)
	wantNoSecrets(l.Lab, secretsOf(t, l.known.KeyLog), wan.Bytes(), l.gateways...)
	lab.LogGateways(t, l.gateways...)
}

// compareTelemetry compares the link bytes of telemetry with and without TLS.
func (l *secureLab) compareTelemetry() {
	a := lab.Reporters{First: l.Clients().Host4, Count: 100, Every: time.Second, For: lab.Seconds(5, 4)}
	for i := range a.Count {
		l.pki.IssueClient("device-" + lab.AddressAfter(a.First, i).String())
	}
	a.Broker, a.TLS = l.BrokerAddress(), nil
	plain := l.Telemetry("telemetry, plain", a)
	a.Broker, a.TLS = l.TLSBrokerAddress(), l.known
	b := l.Telemetry("telemetry, TLS", a)
	l.T.Logf("telemetry: TLS takes %.2f times the bytes", b/plain)
	lab.WantBytes(l.T, "telemetry over TLS against unencrypted", b, plain, tlsBytes*plain)
}

// wantServedByName checks that mosquitto_sub receives messages only with a certificate that the ACL lists.
func (l *secureLab) wantServedByName() {
	t := l.T
	t.Helper()
	l.pki.IssueClient("unlisted")
	subscriber, publisher := l.names[0], l.names[len(l.names)-1]
	// A retained message reaches a subscriber however late it connects.
	l.Broker().LAN.Run("mosquitto_pub", l.debian(publisher, "-q", "1", "-r", "-m", "stopped")...)
	for who, seconds := range map[string]string{subscriber: "60", "unlisted": "3", "": "3"} {
		out, err := l.Clients().LAN.Try("mosquitto_sub", l.debian(who, "-C", "1", "-W", seconds)...)
		if served := err == nil && out == "stopped\n"; served != (who == subscriber) {
			t.Errorf("with the certificate of %q: %v, %q", who, err, out)
		}
	}
	l.Broker().LAN.Run("mosquitto_pub", l.debian(publisher, "-q", "1", "-r", "-n")...)
}

// debian returns the arguments for mosquitto_pub or mosquitto_sub. If who is empty, they include no client
// certificate.
func (l *secureLab) debian(who string, more ...string) []string {
	at := l.TLSBrokerAddress()
	all := []string{"-h", at.Addr().String(), "-p", fmt.Sprint(at.Port()), "--cafile", l.pki.Path("ca.pem"), "-t", stateTopic}
	if who != "" {
		all = append(all, "--cert", l.pki.Path(who+".pem"), "--key", l.pki.Path(who+".key"))
	}
	return append(all, more...)
}

// TLS connections survive when a gateway is killed, and decryption resumes after its restart without a new
// handshake. The key log is empty by then, so the secrets must come from the other gateway.
func TestTLSRestart(t *testing.T) {
	lab.Parallel(t)
	const subscribers = 100
	l := newSecureLab(t, subscribers, true)
	f := lab.FanOut{Subscribers: subscribers, Rate: 20, Length: 6 * time.Second}
	var plain float64
	l.FanOutWith(f, func() { plain = l.steadily(f) }).WantComplete(t, subscribers)
	f.Broker, f.TLS = l.TLSBrokerAddress(), l.known
	for _, g := range []*lab.Gateway{l.gateways[1], l.gateways[0]} {
		var r reopening
		m := l.FanOutWith(f, func() { r = l.reopen(f, g) })
		m.Log(t, g.Site.Router.Name+" killed")
		m.WantComplete(t, subscribers)
		t.Logf("%s killed: lanes up again after %v", g.Site.Router.Name, r.down)
		lab.ObserveTime(t, "until decryption resumes after a restart of "+g.Site.Router.Name, r.opened, 0)
		lab.WantBytes(t, "after a restart of "+g.Site.Router.Name+" against unencrypted", r.bytes, plain, tlsBytes*plain)
	}
	wantNoSecrets(l.Lab, secretsOf(t, l.known.KeyLog), nil, l.gateways...)
}

// A reopening describes how TLS connections recovered from a gateway restart.
type reopening struct {
	down   time.Duration // down is the time until all lanes were up again.
	opened time.Duration // opened is the further time until status counted a decrypted message.
	bytes  float64       // bytes is the steady-state cost per delivery afterwards.
}

// reopen kills a gateway in the midst of a fan-out and starts it again.
func (l *secureLab) reopen(f lab.FanOut, g *lab.Gateway) (r reopening) {
	t := l.T
	t.Helper()
	wantNoSecrets(l.Lab, secretsOf(t, l.known.KeyLog), nil, g) // Check the log now, because the restart discards it.
	connects := func() int { return strings.Count(l.server.Log.String(), "New connection from ") }
	counted := func() int {
		n, _ := l.gateways[1].Counted(stateKey)
		return n
	}
	before, had := connectionsTo(l.Lab, f.Broker), connects()
	begin := time.Now()
	g.Kill()
	g.Start()
	l.WaitUp(l.gateways...)
	up := time.Now()
	r.down = up.Sub(begin)
	first := counted()
	lab.Eventually(t, lab.HangGuard, func() string { return lab.MissingUnless(counted() > first, "no record is decrypted after the restart") })
	r.opened = time.Since(up)
	time.Sleep(r.down + 1500*time.Millisecond) // Allow for the hosts' exponential backoff.
	r.bytes = l.steadily(f)
	if after := connectionsTo(l.Lab, f.Broker); !slices.Equal(after, before) || len(before) != f.Subscribers {
		t.Errorf("connections before %v, after %v", before, after)
	}
	if has := connects(); has != had {
		t.Errorf("the broker has %d new connections", has-had)
	}
	return r
}

// steadily returns the WAN bytes per delivery over the next two seconds' worth of messages of
// a running fan-out. Only messages that the broker's gateway can read are counted.
func (l *secureLab) steadily(f lab.FanOut) float64 {
	l.T.Helper()
	sent0, got0 := l.Clients().WANCounters()
	first, _ := l.gateways[1].Counted(stateKey)
	var last int
	lab.Eventually(l.T, lab.HangGuard, func() string {
		last, _ = l.gateways[1].Counted(stateKey)
		return lab.MissingUnless(last-first >= 2*f.Rate*f.Subscribers, "the fan-out has stopped")
	})
	sent1, got1 := l.Clients().WANCounters()
	return float64(sent1.Sub(sent0).Bytes+got1.Sub(got0).Bytes) / float64(last-first)
}

// Packets leave the tunnel unchanged after decryption and re-encryption. The test covers TLS 1.3 and 1.2,
// small and multi-segment records, handshakes and shutdowns.
func TestTLSExact(t *testing.T) {
	lab.Parallel(t)
	const subscribers = 20
	l := newSecureLab(t, subscribers, false)
	captures := l.CaptureBoth(66000)
	f := lab.FanOut{Subscribers: subscribers, Rate: 20, Length: 2 * time.Second, Broker: l.TLSBrokerAddress(), TLS: l.known}
	for i, version := range []uint16{tls.VersionTLS13, tls.VersionTLS12} {
		f.TLS.Max, f.QoS = version, byte(1+i)
		l.FanOut(f).WantComplete(t, subscribers)
		l.publishLarge(map[uint16]string{tls.VersionTLS13: "tlsv1.3", tls.VersionTLS12: "tlsv1.2"}[version])
	}
	up, down := l.FinishCaptures(l.gateways, captures)
	lab.WantNothingLost(t, l.gateways...)
	if n, _ := l.gateways[1].Counted(stateKey); n == 0 {
		t.Error("nothing was opened")
	}
	lab.WantExact(t, up, down, true)
}

// publishLarge uses mosquitto's clients to send and receive a message that spans many TLS records.
func (l *secureLab) publishLarge(version string) {
	t := l.T
	t.Helper()
	body := lab.RandomText(lab.RandomFor("body"), 100_000)
	path := filepath.Join(l.Dir, "large")
	if err := os.WriteFile(path, []byte(body), 0o600); err != nil {
		t.Fatal(err)
	}
	subscriber, publisher := l.names[0], l.names[len(l.names)-1]
	l.Clients().LAN.Run("mosquitto_pub", l.debian(publisher, "--tls-version", version, "-q", "1", "-r", "-f", path)...)
	if got := l.Clients().LAN.Run("mosquitto_sub", l.debian(subscriber, "--tls-version", version, "-C", "1", "-W", "60", "-N")...); got != body {
		t.Errorf("received %d bytes that differ from the %d sent", len(got), len(body))
	}
	l.Broker().LAN.Run("mosquitto_pub", l.debian(publisher, "-q", "1", "-r", "-n")...) // Clear the retained message.
}
