//go:build linux

package tls

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"sheaf/e2e/internal/lab"
	"sheaf/internal/testbed/certtest"
)

// managedBroker starts a mosquitto that accepts only TLS with client certificates. The gateway
// can resolve its name, and its CA is not the one that devices use. The broker's CA signs a
// certificate "cloud-NAME" for the gateway, and in the directory "devices" for each device.
func managedBroker(l *lab.Lab, p *lab.PKI, devices ...string) *lab.Process {
	t, ca := l.T, certtest.NewCA(l.T, "cloud")
	certtest.WriteFile(t, p.Path("cloud.pem"), certtest.PEM("CERTIFICATE", ca.Certificate.Raw))
	certtest.Write(t, p.Dir, "gateway", ca.Issue(t, certtest.Leaf{Name: "cloud-gateway"}))
	if err := os.Mkdir(p.Path("devices"), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range devices {
		certtest.Write(t, p.Path("devices"), name, ca.Issue(t, certtest.Leaf{Name: "cloud-" + name}))
	}
	certificate, key := certtest.Write(t, p.Dir, "managed", ca.Issue(t, certtest.Leaf{Hosts: []string{"localhost"}}))
	certtest.WriteFile(t, p.Path("managed.conf"), fmt.Appendf(nil, "user root\nlistener 8883 127.0.0.1\ncafile %s\ncertfile %s\nkeyfile %s\n"+
		"require_certificate true\nuse_identity_as_username true\n", p.Path("cloud.pem"), certificate, key))
	broker := lab.Launch(t, "managed mosquitto", l.Broker().Router.Command("mosquitto", "-c", p.Path("managed.conf")))
	broker.AwaitOutput(" running")
	return broker
}

// These are parts of the tables for a managedBroker, with paths relative to the lab's directory.
const (
	toManaged       = "to = 'localhost:8883'\n"
	trustManaged    = toManaged + "ca = 'pki/cloud.pem'\n"
	gatewayIdentity = "certificate = 'pki/gateway.crt'\nprivate_key = 'pki/gateway.key'\n"
	serveDevices    = "certificate = 'pki/server.pem'\nprivate_key = 'pki/server.key'\nclient_ca = 'pki/ca.pem'\n"
)

func serverTable(l *lab.Lab, name string, port uint16, keys string) string {
	return fmt.Sprintf("[[%s]]\nserver = ['%v']\n%s", name, netip.AddrPortFrom(l.Broker().Host4, port), keys)
}

// Traffic to a managed broker costs at most 1.3 times as much as unencrypted traffic, whether
// devices use TLS or not.
func TestTLSUpstream(t *testing.T) {
	lab.Parallel(t)
	const subscribers = 30
	l := lab.New(t, 2)
	p := l.NewPKI()
	publisher := "publisher-" + l.Clients().Host(subscribers).String()
	p.IssueClient(publisher)
	devices := append(p.IssueClients(subscribers)[:subscribers], publisher)
	broker := managedBroker(l, p, devices...)
	l.Broker().StartMosquitto()
	t.Cleanup(l.Relay(lab.Link{Delay: 20 * time.Millisecond}))
	gateways := l.Tunnel(lab.TunnelOptions{
		Offload: true, Top: lab.LongQueue,
		Ports: map[*lab.Site]string{l.Broker(): fmt.Sprintf("[terminate]\nprefixes = ['%v/32']\n", l.Broker().Host4)},
		Tables: map[*lab.Site]string{
			l.Clients(): serverTable(l, "tls", 8883, ""),
			l.Broker(): serverTable(l, "upstream", 1884, trustManaged+gatewayIdentity) +
				serverTable(l, "tls", 8883, serveDevices) + serverTable(l, "upstream", 8883, trustManaged+"identities = 'pki/devices'\n"),
		},
	})
	cost := func(port uint16, c *lab.Credentials) (bytes float64) {
		f := lab.FanOut{Subscribers: subscribers, Rate: 10, Length: 3 * time.Second, PublisherAtSite: true, Broker: netip.AddrPortFrom(l.Broker().Host4, port), TLS: c}
		l.FanOutWith(f, func() { bytes = (&secureLab{Lab: l, gateways: gateways}).steadily(f) }).WantComplete(t, subscribers)
		return bytes
	}
	plain := cost(1883, nil)
	lab.WantBytes(t, "TLS upstream against unencrypted", cost(1884, nil), plain, 1.3*plain)
	lab.WantBytes(t, "TLS on both sides against unencrypted", cost(8883, p.Credentials()), plain, 1.3*plain)
	for _, name := range devices {
		for _, user := range []string{"gateway", name} {
			if !regexp.MustCompile(` as ` + name + ` \(.*u'cloud-` + user + `'`).MatchString(broker.Log.String()) {
				t.Errorf("%s never connected as cloud-%s", name, user)
			}
		}
	}
}

// Each mistake stops the client, and status and doctor name it. The gateway has a TUN interface.
func TestTLSUpstreamFailures(t *testing.T) {
	lab.Parallel(t)
	l := lab.New(t, 2)
	p := l.NewPKI()
	p.IssueClient("plc")
	managedBroker(l, p)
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
			tables += serverTable(l, "tls", firstPort+uint16(i), c.tls)
		}
		if c.upstream != "" {
			tables += serverTable(l, "upstream", firstPort+uint16(i), c.upstream)
		}
	}
	hub := l.Tunnel(lab.TunnelOptions{Tables: map[*lab.Site]string{l.Broker(): tables}})[1]
	for i, c := range cases {
		args := []string{"-h", l.Broker().Host4.String(), "-p", strconv.Itoa(firstPort + i), "-t", "t", "-m", "m", "-q", "1"}
		if c.tls != "" {
			args = append(args, "--cafile", p.Path("ca.pem"), "--cert", p.Path("plc.pem"), "--key", p.Path("plc.key"))
		}
		if out, err := l.Clients().LAN.Try("mosquitto_pub", args...); (err == nil) != (c.cause == "") {
			t.Errorf("%+v: mosquitto_pub ends with %v, want success only without a cause: %s", c, err, out)
		}
	}
	doctor, _ := hub.Site.Router.Try(lab.Sheaf(t), "doctor", "--all", "-c", hub.Config)
	text, _ := hub.Site.Router.Try(lab.Sheaf(t), "status", "--control", hub.Control)
	upstreams := hub.MustStatus().Upstreams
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
	lab.Parallel(t)
	l := lab.New(t, 2)
	p := l.NewPKI()
	p.IssueClient("plc")
	managedBroker(l, p)
	t.Cleanup(l.Relay(lab.Link{Delay: 20 * time.Millisecond, Loss: 0.02}))
	l.Shape(1_000_000, 100*time.Millisecond)
	l.Tunnel(lab.TunnelOptions{Tables: map[*lab.Site]string{
		l.Clients(): serverTable(l, "tls", 8883, ""),
		l.Broker():  serverTable(l, "tls", 8883, serveDevices) + serverTable(l, "upstream", 8883, trustManaged+gatewayIdentity),
	}})
	const (
		connect   = "\x10\x0c\x00\x04MQTT\x04\x02\x00\x00\x00\x00"
		subscribe = "\x82\x06\x00\x01\x00\x01t\x00"
		publish   = "\x30\xab\x46\x00\x01t" // A body of 9,000 bytes follows.
	)
	for version, overhead := range map[string]uint64{"-tls1_2": 24, "-tls1_3": 17} {
		args := []string{"-o0", "openssl", "s_client", "-connect", l.TLSBrokerAddress().String(), version, "-maxfraglen", "2048", "-quiet", "-msg", "-cipher", "AESGCM"}
		cmd := l.Clients().LAN.Command("stdbuf", append(args, p.ClientFlags("plc")...)...)
		cmd.Stdin = strings.NewReader(connect + subscribe + publish + strings.Repeat("~", 9000))
		device := lab.Launch(t, "s_client", cmd)
		lab.Eventually(t, lab.HangGuard, func() string {
			return lab.MissingUnless(strings.Count(device.Log.String(), "~") >= 9000, "the message is incomplete")
		})
		var largest uint64
		for _, m := range regexp.MustCompile(`<<<.*\n +17 03 03 (..) (..)\n`).FindAllStringSubmatch(device.Log.String(), -1) {
			n, _ := strconv.ParseUint(m[1]+m[2], 16, 16)
			largest = max(largest, n)
		}
		if largest != 2048+overhead {
			t.Errorf("%s: the largest record has %d bytes", version, largest)
		}
	}
}
