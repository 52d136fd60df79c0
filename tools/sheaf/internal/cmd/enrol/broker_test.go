package enrol

import (
	"context"
	"net/netip"
	"os"
	"strings"
	"testing"

	"sheaf/engine/config"
	"sheaf/tools/sheaf/internal/cli"
	"sheaf/tools/sheaf/internal/clitest"
)

// brokerSpellings maps values of --broker to the sites' reach, followed by the upstream if there is one.
var brokerSpellings = map[string]string{
	"mqtts://b.test":                  "10.99.0.1:1883 b.test:8883",
	"MQTTS://B.test:443/":             "10.99.0.1:1883 b.test:443",
	"mqtt+ssl://b.test:18883":         "10.99.0.1:1883 b.test:18883",
	"ssl://b.test":                    "10.99.0.1:1883 b.test:8883",
	"tls://b.test:8883":               "10.99.0.1:1883 b.test:8883",
	"b.test:8883":                     "10.99.0.1:1883 b.test:8883",
	"mqtts://[2001:db8::1]":           "10.99.0.1:1883 [2001:db8::1]:8883",
	"mqtts://localhost":               "10.99.0.1:1883 localhost:8883",
	"amqps://me:s/e@c#t@b.test/vhost": "10.99.0.1:5672 b.test:5671",
	"tls://b.test":                    "10.99.0.1:4222 b.test:4222",
	"b.test":                          "10.99.0.1:1883 b.test:1883 plaintext",
	"b.test:6379":                     "10.99.0.1:6379 b.test:6379 plaintext",
	"tcp://b.test:1884":               "10.99.0.1:1883 b.test:1884 plaintext",
	"amqp://b.test":                   "10.99.0.1:5672 b.test:5672 plaintext",
	"nats://b.test":                   "10.99.0.1:4222 b.test:4222 plaintext",
	"mqtt://10.2.0.10":                "10.2.0.10:1883",
	"10.2.0.10:8883":                  "10.2.0.10:8883",
	"nats://localhost":                "10.99.0.1:4222",
}

func TestInitBrokerSpellings(t *testing.T) {
	for text, want := range brokerSpellings {
		h := newTestHost(t)
		h.sheaf("init --no-check --broker "+text, 0)
		if got := h.brokerSettings(); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// brokerSettings describes a hub's configuration as brokerSpellings does.
func (h *testHost) brokerSettings() string {
	cfg, err := cli.LoadConfig(h.DefaultConfig())
	clitest.Must(h.t, err)
	text := strings.Join(cfg.Enrol.Reach, " ")
	for _, u := range cfg.Upstreams {
		if u.Passthrough { // These tables have a test of their own.
			text = strings.Replace(text, " "+u.Servers[0], "", 1)
			continue
		}
		text += " " + u.To
		if u.Plaintext {
			text += " plaintext"
		}
	}
	return text
}

func (h *testHost) wantNoFiles() {
	h.t.Helper()
	if files, _ := os.ReadDir(h.Root); len(files) > 0 {
		h.t.Errorf("the command left %v", files)
	}
}

func TestInitBrokerMistakes(t *testing.T) {
	for flags, want := range map[string]string{
		"wss://b.test/mqtt":                "not supported",
		"mqtts://":                         "host name",
		"mqtts://b.test:65536":             "65535",
		"mqtts://b;test":                   "host name",
		"mqtts://me:sec,ret@b.test":        "--broker: expected",
		"mqtts://a.test,mqtts://b.test":    "both need port 1883",
		"mqtts://a.test --broker":          "both need port 1883",
		"mqtt://b.test --broker-alpn mqtt": "need a broker with TLS",
		"mqtts://b.test --broker-ca none":  "--broker-ca",
		"b.test --broker-ca broker.go":     "broker.go: expected a certificate in PEM or DER",
	} {
		h := newTestHost(t)
		h.sheaf("init --no-check --broker "+flags, 2, want)
		h.wantNoFiles()
	}
}

func TestInitBrokerAtTheEndpoint(t *testing.T) {
	for flags, want := range map[string]string{
		"--endpoint gw.test --broker 192.0.2.2:8883":   "10.99.0.1:8883",
		"--endpoint 192.0.2.2 --broker 192.0.2.2:8883": "10.99.0.1:8883",
		"--endpoint gw.test --broker 192.0.2.3:8883":   "192.0.2.3:8883",
		"--endpoint gw.test --broker 10.2.0.1:8883":    "10.2.0.1:8883",
	} {
		h := newTestHost(t)
		h.LookupIP = func(context.Context, string, string) ([]netip.Addr, error) {
			return []netip.Addr{netip.MustParseAddr("10.2.0.1"), netip.MustParseAddr("::ffff:192.0.2.2")}, nil
		}
		h.sheaf("init "+flags, 0)
		if got := h.brokerSettings(); got != want {
			t.Errorf("%s: got %s, want %s", flags, got, want)
		}
	}
}

func FuzzParseBroker(f *testing.F) {
	for text := range brokerSpellings {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		b, err := parseBroker(text)
		if err != nil || b.isLocal() {
			return
		}
		if err := config.CheckPublicEndpoint(b.address()); err != nil || b.relayPort == 0 {
			t.Errorf("%q gives %+v: %v", text, b, err)
		}
	})
}
