package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/netstack/certtest"
)

// managedBroker starts a mosquitto that accepts only TLS with client certificates. The gateway
// can resolve its name, and its CA is not the one that devices use. The broker's CA signs a
// certificate "cloud-NAME" for the gateway, and in the directory "devices" for each device.
func (l *lab) managedBroker(p *pki, devices ...string) *process {
	t, ca := l.t, certtest.NewCA(l.t, "cloud")
	certtest.WriteFile(t, p.path("cloud.pem"), certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	certtest.Write(t, p.dir, "gateway", ca.Issue(t, certtest.Leaf{Name: "cloud-gateway"}))
	if err := os.Mkdir(p.path("devices"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range devices {
		certtest.Write(t, p.path("devices"), name, ca.Issue(t, certtest.Leaf{Name: "cloud-" + name}))
	}
	certificate, key := certtest.Write(t, p.dir, "managed", ca.Issue(t, certtest.Leaf{Hosts: []string{"localhost"}}))
	certtest.WriteFile(t, p.path("managed.conf"), fmt.Appendf(nil, "user root\nlistener 8883 127.0.0.1\ncafile %s\ncertfile %s\nkeyfile %s\n"+
		"require_certificate true\nuse_identity_as_username true\n", p.path("cloud.pem"), certificate, key))
	broker := launch(t, "managed mosquitto", l.broker().gw.command("mosquitto", "-c", p.path("managed.conf")))
	eventually(t, hangGuard, func() string {
		return missingUnless(strings.Contains(broker.log.String(), " running"), "mosquitto is not running")
	})
	return broker
}

// These are parts of the tables for a managedBroker, with paths relative to the lab's directory.
const (
	toManaged       = "to = 'localhost:8883'\n"
	trustManaged    = toManaged + "ca = 'pki/cloud.pem'\n"
	gatewayIdentity = "certificate = 'pki/gateway.crt'\nprivate_key = 'pki/gateway.key'\n"
	serveDevices    = "certificate = 'pki/server.pem'\nprivate_key = 'pki/server.key'\nclient_ca = 'pki/ca.pem'\n"
)

func (l *lab) serverTable(name string, port uint16, keys string) string {
	return fmt.Sprintf("[[%s]]\nserver = ['%v']\n%s", name, netip.AddrPortFrom(l.broker().host4, port), keys)
}

// Traffic to a managed broker costs at most 1.3 times as much as unencrypted traffic, whether
// devices use TLS or not.
func TestTLSUpstream(t *testing.T) {
	sideBySide(t)
	const subscribers = 30
	l := newLab(t, 2)
	p := l.newPKI()
	publisher := "publisher-" + addressAfter(l.clients().host4, subscribers).String()
	p.client(publisher)
	devices := append(p.fleet(subscribers)[:subscribers], publisher)
	broker := l.managedBroker(p, devices...)
	l.broker().mosquitto()
	t.Cleanup(l.relay(wire{Delay: 20 * time.Millisecond}))
	gateways := l.tunnel(tunnelOptions{
		offload: true, top: longQueue,
		ports: map[*site]string{l.broker(): fmt.Sprintf("[terminate]\nprefixes = ['%v/32']\n", l.broker().host4)},
		tables: map[*site]string{
			l.clients(): l.serverTable("tls", 8883, ""),
			l.broker(): l.serverTable("upstream", 1884, trustManaged+gatewayIdentity) +
				l.serverTable("tls", 8883, serveDevices) + l.serverTable("upstream", 8883, trustManaged+"identities = 'pki/devices'\n"),
		},
	})
	cost := func(port uint16, c *credentials) (bytes float64) {
		f := fanout{subscribers: subscribers, rate: 10, length: 3 * time.Second, far: true, broker: netip.AddrPortFrom(l.broker().host4, port), tls: c}
		l.fanOutWith(f, func() { bytes = (&secureLab{lab: l, gateways: gateways}).steadily(f) }).wantComplete(t, subscribers)
		return bytes
	}
	plain := cost(1883, nil)
	wantBytes(t, "TLS upstream against unencrypted", cost(1884, nil), plain, 1.3*plain)
	wantBytes(t, "TLS on both sides against unencrypted", cost(8883, p.credentials()), plain, 1.3*plain)
	for _, name := range devices {
		for _, user := range []string{"gateway", name} {
			if !regexp.MustCompile(` as ` + name + ` \(.*u'cloud-` + user + `'`).MatchString(broker.log.String()) {
				t.Errorf("%s never connected as cloud-%s", name, user)
			}
		}
	}
}

// Each mistake stops the client, and status and doctor name it. The gateway has a TUN interface.
func TestTLSUpstreamFailures(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	p := l.newPKI()
	p.client("plc")
	l.managedBroker(p)
	cases := []struct{ tls, upstream, cause, doctor string }{
		{serveDevices + toManaged, "", "closed|expects TLS", "FAIL +TLS server .* expects TLS"},
		{"", trustManaged + gatewayIdentity, "", "ok +upstream .* accepts the handshake"},
		{"", toManaged + gatewayIdentity, "certificate", "FAIL +upstream .* unknown authority.*\n.*set ca"},
		{"", trustManaged + gatewayIdentity + "server_name = 'other.example'\n", "certificate", "FAIL +upstream .* not other.example\n.*server_name"},
		{"", trustManaged, "rejected", "FAIL +upstream .* rejects the gateway"},
		{"", "to = '127.0.0.1:9'\n", "refused", "FAIL +upstream +cannot connect"},
		{serveDevices, trustManaged + "identities = 'pki/devices'\n", "no identity", `warn +upstream .* no client certificate for the device "plc"`},
	}
	const firstPort = 9000
	var tables string
	for i, c := range cases {
		if c.tls != "" {
			tables += l.serverTable("tls", firstPort+uint16(i), c.tls)
		}
		if c.upstream != "" {
			tables += l.serverTable("upstream", firstPort+uint16(i), c.upstream)
		}
	}
	hub := l.tunnel(tunnelOptions{tables: map[*site]string{l.broker(): tables}})[1]
	for i, c := range cases {
		args := []string{"-h", l.broker().host4.String(), "-p", strconv.Itoa(firstPort + i), "-t", "t", "-m", "m", "-q", "1"}
		if c.tls != "" {
			args = append(args, "--cafile", p.path("ca.pem"), "--cert", p.path("plc.pem"), "--key", p.path("plc.key"))
		}
		if out, err := l.clients().lan.try("mosquitto_pub", args...); (err == nil) != (c.cause == "") {
			t.Errorf("%+v: %v: %s", c, err, out)
		}
	}
	doctor, _ := hub.site.gw.try(sheaf(t), "doctor", "--all", "-c", hub.config)
	text, _ := hub.site.gw.try(sheaf(t), "status", "--control", hub.control)
	upstreams := hub.mustStatus().Upstreams
	for i, c := range cases {
		u := upstreams[i]
		if u.Failing != (c.cause != "") || !regexp.MustCompile(c.cause).MatchString(fmt.Sprint(u.Failed)) {
			t.Errorf("status has %+v, want the cause %q", u, c.cause)
		}
		if !regexp.MustCompile(c.doctor).MatchString(doctor) {
			t.Errorf("doctor does not say %q:\n%s", c.doctor, doctor)
		}
	}
	if !strings.Contains(text, "upstream localhost:8883: ") {
		t.Errorf("status has no warning:\n%s", text)
	}
}

// A device that asks for small records gets a long message in small records, also on a bad link.
func TestTLSFragmentLength(t *testing.T) {
	sideBySide(t)
	l := newLab(t, 2)
	p := l.newPKI()
	p.client("plc")
	l.managedBroker(p)
	t.Cleanup(l.relay(wire{Delay: 20 * time.Millisecond, Loss: 0.02}))
	l.shape(1_000_000, 100*time.Millisecond)
	l.tunnel(tunnelOptions{tables: map[*site]string{
		l.clients(): l.serverTable("tls", 8883, ""),
		l.broker():  l.serverTable("tls", 8883, serveDevices) + l.serverTable("upstream", 8883, trustManaged+gatewayIdentity),
	}})
	const (
		connect   = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"
		subscribe = "\x82\x06\x00\x01\x00\x01t\x00"
		publish   = "\x30\xab\x46\x00\x01t" // A body of 9,000 bytes follows.
	)
	for version, overhead := range map[string]uint64{"-tls1_2": 24, "-tls1_3": 17} {
		args := []string{"-o0", "openssl", "s_client", "-connect", l.secureBroker().String(), version, "-maxfraglen", "2048", "-quiet", "-msg", "-cipher", "AESGCM"}
		cmd := l.clients().lan.command("stdbuf", append(args, p.as("plc")...)...)
		cmd.Stdin = strings.NewReader(connect + subscribe + publish + strings.Repeat("~", 9000))
		device := launch(t, "s_client", cmd)
		eventually(t, hangGuard, func() string {
			return missingUnless(strings.Count(device.log.String(), "~") >= 9000, "the message is incomplete")
		})
		var largest uint64
		for _, m := range regexp.MustCompile(`<<<.*\n +17 03 03 (..) (..)\n`).FindAllStringSubmatch(device.log.String(), -1) {
			n, _ := strconv.ParseUint(m[1]+m[2], 16, 16)
			largest = max(largest, n)
		}
		if largest != 2048+overhead {
			t.Errorf("%s: the largest record has %d bytes", version, largest)
		}
	}
}
