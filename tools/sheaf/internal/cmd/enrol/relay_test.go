package enrol

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sheaf/engine/config"
	"sheaf/internal/testbed/certtest"
	"sheaf/internal/testbed/porttest"
	"sheaf/tools/sheaf/internal/clitest"
)

// startBroker runs a server that sends one line, over TLS if cfg is set. It returns the server's address.
func startBroker(t *testing.T, cfg *tls.Config) string {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	clitest.Must(t, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for raw, err := l.Accept(); err == nil; raw, err = l.Accept() {
			c := raw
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

// writeCA returns the path of a new file with a CA's certificate and a private key.
func writeCA(t *testing.T, ca *certtest.CA) string {
	path := filepath.Join(t.TempDir(), "ca.pem")
	certtest.WriteFile(t, path, append(certtest.PEM("PRIVATE KEY", []byte("secret")), certtest.PEM("CERTIFICATE", ca.Certificate.Raw)...))
	return path
}

func TestInitTriesTheHandshake(t *testing.T) {
	ca := certtest.NewCA(t, "CA")
	trust := " --broker-ca " + writeCA(t, ca)
	issue := func(host string, life time.Duration) []tls.Certificate {
		return []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{host}, Until: time.Now().Add(life)})}
	}
	valid := issue("127.0.0.1", time.Hour)
	for name, test := range map[string]struct {
		server *tls.Config
		flags  string
		code   int
		want   string
	}{
		"valid":         {&tls.Config{Certificates: valid}, trust, 0, "accepts the TLS handshake"},
		"mutual 1.3":    {&tls.Config{Certificates: valid, ClientAuth: tls.RequireAnyClientCert}, trust, 0, "requires a client certificate"},
		"mutual 1.2":    {&tls.Config{Certificates: valid, ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}, trust, 0, "requires a client certificate"},
		"optional":      {&tls.Config{Certificates: valid, ClientAuth: tls.RequestClientCert}, trust, 0, "If your devices"},
		"unknown CA":    {&tls.Config{Certificates: valid, ClientAuth: tls.RequireAnyClientCert}, "", 1, "set --broker-ca"},
		"other name":    {&tls.Config{Certificates: issue("other.test", time.Hour)}, trust, 1, "a name in the broker's certificate"},
		"expired":       {&tls.Config{Certificates: issue("127.0.0.1", -time.Minute)}, trust, 1, "clock"},
		"other ALPN":    {&tls.Config{Certificates: valid, NextProtos: []string{"mqtt"}}, trust + " --broker-alpn h2", 1, "--broker-alpn"},
		"no TLS at all": {nil, "", 1, "is a TLS port"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestHost(t)
			h.sheaf("init --broker mqtts://"+startBroker(t, test.server)+test.flags, test.code, test.want)
			if test.code != 0 {
				h.wantNoFiles()
			}
		})
	}
	newTestHost(t).sheaf("init --broker mqtts://"+porttest.Free(t), 1, "cannot connect", "--no-check")
}

// Nothing listens on 127.0.0.2, which stands for a public address that the hub itself cannot reach.
func TestInitFindsItsOwnBrokerOnLoopback(t *testing.T) {
	ca := certtest.NewCA(t, "CA")
	address := startBroker(t, &tls.Config{Certificates: []tls.Certificate{ca.Issue(t, certtest.Leaf{Hosts: []string{"127.0.0.2"}})}})
	line := "init --broker-ca " + writeCA(t, ca) + " --broker mqtts://" + strings.Replace(address, ".1:", ".2:", 1)
	h := newTestHost(t)
	h.sheaf(line, 1, "cannot connect")
	h.sheaf(line+" --endpoint 127.0.0.2", 0)
	clitest.WantWords(t, clitest.ReadText(t, h.DefaultConfig()), `to = "localhost:`, `server_name = "127.0.0.2"`)
}

func TestInitCopiesOnlyTheCA(t *testing.T) {
	const line = "init --no-check --broker mqtts://b.test:443 --broker-alpn x-amzn-mqtt-ca --broker-ca "
	h := newTestHost(t)
	ca := certtest.NewCA(t, "CA")
	source := writeCA(t, ca)
	h.sheaf(line+source, 0, "Wrote")
	h.sheaf(line+source, 0, "unchanged")
	h.sheaf(line+writeCA(t, certtest.NewCA(t, "another")), 2, "holds another CA")
	clitest.Must(t, os.Remove(source))
	h.sheaf("invite plant", 0)
	clitest.WantWords(t, clitest.ReadText(t, h.DefaultConfig()), `ca = "broker-ca.crt"`, `alpn = ["x-amzn-mqtt-ca"]`)
	if got := clitest.ReadText(t, filepath.Join(h.Root, "etc/sheaf/broker-ca.crt")); got != string(certtest.PEM("CERTIFICATE", ca.Certificate.Raw)) {
		t.Errorf("the copy is:\n%s", got)
	}
}

func TestInitPassesTheProvidersOtherServicesThrough(t *testing.T) {
	for flags, want := range map[string]string{
		"mqtts://b.test":                       "[10.99.0.1:443]>b.test:443 [10.99.0.1:8443]>b.test:8443",
		"amqps://b.test,mqtts://second.test":   "[10.99.0.1:443]>b.test:443 [10.99.0.1:8443]>b.test:8443",
		"mqtts://b.test:443":                   "[10.99.0.1:8443]>b.test:8443",
		"mqtts://b.test,443":                   "[10.99.0.1:8443]>b.test:8443",
		"mqtts://b.test:8443 --pool fd00::/64": "[[fd00::1]:443]>b.test:443",
		"mqtts://b.test:443 --broker-alpn x":   "[10.99.0.1:443]>b.test:443 [10.99.0.1:8443]>b.test:8443",
		"mqtts://localhost":                    "",
		"mqtt://b.test":                        "",
		"mqtts://192.0.2.7":                    "",
	} {
		h := newTestHost(t)
		h.sheaf("init --no-check --broker "+flags, 0)
		cfg, err := config.Load(h.DefaultConfig())
		clitest.Must(t, err)
		var got []string
		for _, u := range cfg.Upstreams {
			if u.Passthrough && slices.Contains(cfg.Enrol.Reach, u.Servers[0]) {
				got = append(got, fmt.Sprintf("%v>%s", u.Servers, u.To))
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: got %v, want %s", flags, got, want)
		}
	}
}

func TestInitAcceptsItsFileFromBeforePassthrough(t *testing.T) {
	const line = "init --no-check --metered --broker mqtts://b.test"
	h := newTestHost(t)
	h.sheaf(line, 0, "b.test:443")
	added := regexp.MustCompile(`\n# After.*\n.*\n.*\n.*\npassthrough = true\n|, "10.99.0.1:8?443"`)
	earlier := added.ReplaceAllString(clitest.ReadText(t, h.DefaultConfig()), "")
	// Those releases also lacked the lines that init adds if this host runs a gateway of its own.
	earlier = regexp.MustCompile(`# This host has another.*\n.*\n|name = "sheaf-.*\n`).ReplaceAllString(earlier, "")
	clitest.Must(t, os.WriteFile(h.DefaultConfig(), []byte(earlier), 0o644))
	h.sheaf(line, 0, "unchanged")
}

func TestInitRefusesAnOversizedCA(t *testing.T) {
	const line = "init --no-check --broker mqtts://b.test --broker-ca "
	source := writeCA(t, certtest.NewCA(t, "CA"))
	text := clitest.ReadText(t, source)
	text += strings.Repeat("\n", maxCAFile-len(text))
	h := newTestHost(t)
	clitest.WriteText(t, source, text+"\n")
	h.sheaf(line+source, 2, "larger than the limit")
	h.sheaf(line+"/dev/zero", 2, "larger than the limit")
	clitest.WriteText(t, source, text)
	h.sheaf(line+source, 0, "Wrote")
}
