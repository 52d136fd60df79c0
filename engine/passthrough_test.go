package engine

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"sheaf/internal/testbed/certtest"
)

// A sharedPort is a site and a hub in front of a provider that serves MQTT and HTTPS on one port.
type sharedPort struct {
	site, hub *site
	address   string
	ca        *certtest.CA
}

// startSharedPort starts them. The provider sees the certificate "hub" for a decrypted connection, and the device's own
// for any other. In the hub's tables, PROVIDER is the keys with which an upstream leads there.
func startSharedPort(t testing.TB, backend, hubTables string) *sharedPort {
	dir, p := t.TempDir(), &sharedPort{ca: certtest.NewCA(t, "an authority")}
	for _, name := range []string{"site", "hub"} {
		certtest.Write(t, dir, name, p.ca.Issue(t, certtest.Leaf{Name: name, Hosts: []string{"broker.test"}}))
	}
	certtest.WriteFile(t, filepath.Join(dir, "ca.crt"), certtest.PEM("CERTIFICATE", p.ca.Certificate.Raw))
	provider := reportingBroker(t, p.ca.Issue(t, certtest.Leaf{Name: "provider", Hosts: []string{"broker.test", "other.test"}}), "")
	texts, address := userspaceTexts(t, provider, "quic")
	hubText, _, _ := strings.Cut(texts[1], "map =")
	keys := fmt.Sprintf("to = %q\nserver_name = 'broker.test'\nca = '%s/ca.crt'\ncertificate = '%[2]s/hub.crt'\nprivate_key = '%[2]s/hub.key'", provider, dir)
	p.hub, p.address = start(t, hubText+strings.ReplaceAll(hubTables, "PROVIDER", keys)), address
	p.site = start(t, strings.Replace(texts[0], "10.2.0.10:1883", "10.2.0.10:443", 1)+fmt.Sprintf(`[split]
[[tls]]
server = ["10.2.0.10:443"]
to = %q
certificate = '%s/site.crt'
private_key = '%[2]s/site.key'
client_auth = "request"
alpn = ["x-amzn-mqtt-ca", "mqtt"]
passthrough = true`, backend, dir))
	waitUp(t, p.site, p.hub)
	return p
}

const passthroughUpstream = "[[upstream]]\nserver = ['10.2.0.10:443']\nPROVIDER\npassthrough = true\n"

// A bytewiseConn sends its first write in segments of one byte.
type bytewiseConn struct {
	net.Conn
	hasWritten bool
}

func (c *bytewiseConn) Write(b []byte) (int, error) {
	if c.hasWritten {
		return c.Conn.Write(b)
	}
	c.hasWritten = true
	for i := range b {
		if _, err := c.Conn.Write(b[i : i+1]); err != nil {
			return i, err
		}
	}
	return len(b), nil
}

// ask returns the name of the server that has answered a device, and what the provider has seen. It is empty after a failure.
func (p *sharedPort) ask(t testing.TB, name, offer string) string {
	raw := dial(t, p.address)
	defer raw.Close()
	_ = raw.SetDeadline(time.Now().Add(hangGuard))
	c := tls.Client(&bytewiseConn{Conn: raw}, &tls.Config{
		ServerName: name, InsecureSkipVerify: true, NextProtos: strings.Fields(offer),
		Certificates: []tls.Certificate{p.ca.Issue(t, certtest.Leaf{Name: "device"})},
	})
	seen, _ := io.ReadAll(c)
	if len(seen) == 0 {
		return ""
	}
	return c.ConnectionState().PeerCertificates[0].Subject.CommonName + " " + string(bytes.TrimSpace(seen))
}

func TestSharedPortDecryptsOnlyMQTT(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		p := startSharedPort(t, "10.2.0.10:443", "[split]\n"+passthroughUpstream)
		for _, test := range []struct{ name, offer, want string }{
			{"broker.test", "x-amzn-mqtt-ca", "site hub x-amzn-mqtt-ca"},
			{"BROKER.test", "mqtt", "site hub mqtt"},
			{"", "mqtt", "site hub mqtt"},
			{"broker.test", "", "provider device"},
			{"BROKER.test", "http/1.1 mqtt", "provider device mqtt"},
			{"", "", "provider device"},
			{"broker.test", "x-amzn-http-ca x-amzn-mqtt-ca", "provider device x-amzn-mqtt-ca"},
			{"other.test", "", ""},
			{"other.test", "mqtt", ""},
		} {
			if got := p.ask(t, test.name, test.offer); got != test.want {
				t.Errorf("name %q, ALPN %q: got %q, want %q", test.name, test.offer, got, test.want)
			}
		}
		tooLong := "\x16\x03\x01\x40\x00\x01\x00\xff\x00" + strings.Repeat("\x00", 1<<14)
		for _, first := range []string{"CONNECT other.test:443 HTTP/1.1\r\n\r\n", "\x10\x0c\x00\x04MQTT\x04\x02\x00\x3c\x00\x00", "\x16\x03\x01\x00\x04\x01\x00\x00\x00", tooLong} {
			raw := dial(t, p.address)
			_ = raw.SetDeadline(time.Now().Add(hangGuard))
			_, _ = io.WriteString(raw, first)
			if answer, _ := io.ReadAll(raw); len(answer) > 0 {
				t.Errorf("%.20q got the answer %q", first, answer)
			}
		}
		dial(t, p.address).Close()
		eventually(t, "the hub has counted the refusals, and all connections have ended", func() bool {
			u, site := p.hub.g.Status().Upstreams[0], p.site.g.Status()
			return u.Passthrough && u.Answered == 7 && fmt.Sprint(u.Failed) == "map[other name:6]" && site.Peers[0].Split.Connections == 0
		})
		if s := p.site.g.Status().TLSServers[0].Stats; s.Opened != 3 || s.Failed != 0 {
			t.Errorf("the site's handshakes: %+v", s)
		}
		if p.site.g.termination.split.IsBrokerPort(443) || p.hub.g.termination.split.IsBrokerPort(443) {
			t.Error("all HTTPS would count as pub-sub traffic")
		}
	})
}

func TestSharedPortWorksWithoutSplitMode(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		p := startSharedPort(t, "10.2.0.10:443", passthroughUpstream)
		if got := p.ask(t, "broker.test", "mqtt"); got != "provider device mqtt" {
			t.Errorf("got %q", got)
		}
		if got := p.ask(t, "other.test", "mqtt"); got != "" {
			t.Errorf("another name: got %q", got)
		}
	})
}

func TestSharedPortServesMQTTAtAHubWithoutPassthrough(t *testing.T) {
	inMemory(t, func(t *memoryTest) {
		refusing := fmt.Sprintf("map = { '10.2.0.10:443' = %q }\n", t.network.Free())
		p := startSharedPort(t, "10.2.0.10:1883", refusing+"[split]\n[[upstream]]\nserver = ['10.2.0.10:1883']\nPROVIDER\n")
		for offer, want := range map[string]string{"x-amzn-mqtt-ca": "site hub x-amzn-mqtt-ca", "": ""} {
			if got := p.ask(t, "broker.test", offer); got != want {
				t.Errorf("ALPN %q: got %q, want %q", offer, got, want)
			}
		}
	})
}
