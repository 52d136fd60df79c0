package e2e

import (
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// stateTopic is the default topic of a fan-out. stateTally selects its deliveries in the status.
const stateTopic = "plant/line-3/state"

var stateTally = tally{"mqtt", "PUBLISH", stateTopic}

// A secureLab has a mosquitto that accepts TLS with client certificates, and two gateways that decrypt those
// connections. The broker's gateway reads the broker's key log.
type secureLab struct {
	*lab
	pki      *pki
	known    *credentials // known configures the clients. No gateway reads their key log.
	names    []string     // names lists the clients.
	server   *process
	gateways []*gateway
}

// newSecureLab creates the lab for a fan-out. The broker's ACL admits only the fan-out's clients. If empty is
// set, the gateway erases the key log as it reads it.
func newSecureLab(t *testing.T, subscribers int, empty bool) *secureLab {
	t.Helper()
	l := newLab(t, 2)
	s := &secureLab{lab: l, pki: l.newPKI()}
	s.known = s.pki.credentials()
	s.known.KeyLog = l.newKeyLog()
	keylog := l.newKeyLog()
	s.names = s.pki.fleet(subscribers)
	var access []string
	for i, name := range s.names {
		may := "read "
		if i == subscribers {
			may = "write "
		}
		access = append(access, "user "+name, "topic "+may+stateTopic)
	}
	access = append(access, "pattern write meters/+/reading")
	s.server = l.broker().secureMosquitto(s.pki, l.preloading(keylog), access...)
	s.gateways = l.tunnel(tunnelOptions{offload: true, top: longQueue + metricsLine, tables: l.opening(l.broker(), keylog, empty, l.secureBroker())})
	return s
}

// When the gateways decrypt TLS 1.3 or 1.2, messages cost little more than unencrypted ones. The broker still
// identifies clients by their certificates, and no session secret leaks.
func TestTLS(t *testing.T) {
	sideBySide(t)
	const subscribers = 100
	l := newSecureLab(t, subscribers, false)
	defer wantNothingLost(t, l.gateways...)
	wan := l.broker().captureOn("wan0", 2048)
	f := trial{fanout: fanout{protocol: "mqtt", subscribers: subscribers, rate: 20, length: seconds(8, 5)}, delivery: stateTally, typical: 1.3}
	s := secure{l.secureBroker(), l.known}
	l.compareTLS(l.gateways, f, s)
	for _, name := range l.names {
		if !strings.Contains(l.server.log.String(), " as "+name+" (p2, c1, k120, u'"+name+"')") {
			t.Errorf("the broker does not know %s by its certificate", name)
		}
	}
	l.wantServedByName()
	l.compareTelemetry()
	f.typical = 0
	f.length, f.qos, s.Max = seconds(4, 3), 1, tls.VersionTLS12
	l.compareTLS(l.gateways, f, s)
	l.wantNoSecrets(secretsOf(t, l.known.KeyLog), wan.bytes(), l.gateways...)
	reportGateways(t, l.gateways...)
}

// compareTelemetry compares the link bytes of telemetry with and without TLS.
func (l *secureLab) compareTelemetry() {
	a := reporters{First: l.clients().host4, Count: 100, Every: time.Second, For: seconds(5, 4)}
	for i := range a.Count {
		l.pki.client("device-" + addressAfter(a.First, i).String())
	}
	a.Broker, a.TLS = l.brokerAddress(), nil
	plain := l.telemetry("telemetry, plain", a)
	a.Broker, a.TLS = l.secureBroker(), l.known
	b := l.telemetry("telemetry, TLS", a)
	l.t.Logf("telemetry: TLS takes %.2f times the bytes", b/plain)
	wantBytes(l.t, "telemetry over TLS against unencrypted", b, plain, tlsBytes*plain)
}

// wantServedByName checks that mosquitto_sub receives messages only with a certificate that the ACL lists.
func (l *secureLab) wantServedByName() {
	t := l.t
	t.Helper()
	l.pki.client("stranger")
	subscriber, publisher := l.names[0], l.names[len(l.names)-1]
	// A retained message reaches a subscriber however late it connects.
	l.broker().lan.run("mosquitto_pub", l.debian(publisher, "-q", "1", "-r", "-m", "stopped")...)
	for who, seconds := range map[string]string{subscriber: "60", "stranger": "3", "": "3"} {
		out, err := l.clients().lan.try("mosquitto_sub", l.debian(who, "-C", "1", "-W", seconds)...)
		if served := err == nil && out == "stopped\n"; served != (who == subscriber) {
			t.Errorf("with the certificate of %q: %v, %q", who, err, out)
		}
	}
	l.broker().lan.run("mosquitto_pub", l.debian(publisher, "-q", "1", "-r", "-n")...)
}

// debian returns the arguments for mosquitto_pub or mosquitto_sub. If who is empty, they include no client
// certificate.
func (l *secureLab) debian(who string, more ...string) []string {
	at := l.secureBroker()
	all := []string{"-h", at.Addr().String(), "-p", fmt.Sprint(at.Port()), "--cafile", l.pki.path("ca.pem"), "-t", stateTopic}
	if who != "" {
		all = append(all, "--cert", l.pki.path(who+".pem"), "--key", l.pki.path(who+".key"))
	}
	return append(all, more...)
}

// TLS connections survive when a gateway is killed, and decryption resumes after its restart without a new
// handshake. The key log is empty by then, so the secrets must come from the other gateway.
func TestTLSRestart(t *testing.T) {
	sideBySide(t)
	const subscribers = 100
	l := newSecureLab(t, subscribers, true)
	f := fanout{subscribers: subscribers, rate: 20, length: 6 * time.Second}
	var plain float64
	l.fanOutWith(f, func() { plain = l.steadily(f) }).wantComplete(t, subscribers)
	f.broker, f.tls = l.secureBroker(), l.known
	for _, g := range []*gateway{l.gateways[1], l.gateways[0]} {
		var r reopening
		m := l.fanOutWith(f, func() { r = l.reopen(f, g) })
		m.report(t, g.site.gw.name+" killed")
		m.wantComplete(t, subscribers)
		t.Logf("%s killed: lanes up again after %v", g.site.gw.name, r.down)
		observeTime(t, "until decryption resumes after a restart of "+g.site.gw.name, r.opened, 0)
		wantBytes(t, "after a restart of "+g.site.gw.name+" against unencrypted", r.bytes, plain, tlsBytes*plain)
	}
	l.wantNoSecrets(secretsOf(t, l.known.KeyLog), nil, l.gateways...)
}

// A reopening describes how TLS connections recovered from a gateway restart.
type reopening struct {
	down   time.Duration // down is the time until all lanes were up again.
	opened time.Duration // opened is the further time until status counted a decrypted message.
	bytes  float64       // bytes is the steady-state cost per delivery afterwards.
}

// reopen kills a gateway in the midst of a fan-out and starts it again.
func (l *secureLab) reopen(f fanout, g *gateway) (r reopening) {
	t := l.t
	t.Helper()
	l.wantNoSecrets(secretsOf(t, l.known.KeyLog), nil, g) // Check the log now, because the restart discards it.
	connects := func() int { return strings.Count(l.server.log.String(), "New connection from ") }
	told := func() int {
		n, _ := l.gateways[1].told(stateTally)
		return n
	}
	before, had := l.connections(f.broker), connects()
	begin := time.Now()
	g.kill()
	g.start()
	l.waitUp(l.gateways...)
	up := time.Now()
	r.down = up.Sub(begin)
	first := told()
	eventually(t, hangGuard, func() string { return missingUnless(told() > first, "no record is decrypted after the restart") })
	r.opened = time.Since(up)
	time.Sleep(r.down + 1500*time.Millisecond) // Allow for the hosts' exponential backoff.
	r.bytes = l.steadily(f)
	if after := l.connections(f.broker); !slices.Equal(after, before) || len(before) != f.subscribers {
		t.Errorf("connections before %v, after %v", before, after)
	}
	if has := connects(); has != had {
		t.Errorf("the broker has %d new connections", has-had)
	}
	return r
}

// steadily returns the WAN bytes per delivery over the next two seconds' worth of messages of
// a running fan-out. Only messages that the broker's gateway can read are counted.
func (l *secureLab) steadily(f fanout) float64 {
	l.t.Helper()
	sent0, got0 := l.clients().wanCount()
	first, _ := l.gateways[1].told(stateTally)
	var last int
	eventually(l.t, hangGuard, func() string {
		last, _ = l.gateways[1].told(stateTally)
		return missingUnless(last-first >= 2*f.rate*f.subscribers, "the fan-out has stopped")
	})
	sent1, got1 := l.clients().wanCount()
	return float64(sent1.sub(sent0).bytes+got1.sub(got0).bytes) / float64(last-first)
}

// Packets leave the tunnel unchanged after decryption and re-encryption. The test covers TLS 1.3 and 1.2,
// small and multi-segment records, handshakes and shutdowns.
func TestTLSExact(t *testing.T) {
	sideBySide(t)
	const subscribers = 20
	l := newSecureLab(t, subscribers, false)
	captures := l.captureBoth(66000)
	f := fanout{subscribers: subscribers, rate: 20, length: 2 * time.Second, broker: l.secureBroker(), tls: l.known}
	for i, version := range []uint16{tls.VersionTLS13, tls.VersionTLS12} {
		f.tls.Max, f.qos = version, byte(1+i)
		l.fanOut(f).wantComplete(t, subscribers)
		l.publishLarge(map[uint16]string{tls.VersionTLS13: "tlsv1.3", tls.VersionTLS12: "tlsv1.2"}[version])
	}
	up, down := l.captured(l.gateways, captures)
	wantNothingLost(t, l.gateways...)
	if n, _ := l.gateways[1].told(stateTally); n == 0 {
		t.Error("nothing was opened")
	}
	wantExact(t, up, down, true)
}

// publishLarge uses mosquitto's clients to send and receive a message that spans many TLS records.
func (l *secureLab) publishLarge(version string) {
	t := l.t
	t.Helper()
	body := randomText(randomFor("body"), 100_000)
	path := filepath.Join(l.dir, "large")
	if err := os.WriteFile(path, []byte(body), 0o600); err != nil {
		t.Fatal(err)
	}
	subscriber, publisher := l.names[0], l.names[len(l.names)-1]
	l.clients().lan.run("mosquitto_pub", l.debian(publisher, "--tls-version", version, "-q", "1", "-r", "-f", path)...)
	if got := l.clients().lan.run("mosquitto_sub", l.debian(subscriber, "--tls-version", version, "-C", "1", "-W", "60", "-N")...); got != body {
		t.Errorf("received %d bytes that differ from the %d sent", len(got), len(body))
	}
	l.broker().lan.run("mosquitto_pub", l.debian(publisher, "-q", "1", "-r", "-n")...) // Clear the retained message.
}
